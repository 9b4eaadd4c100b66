// Draws the rows and arrows of order_rows.js as a space-time diagram, with one lane per process and time running downwards.
//
// The lanes are an SVG picture. Each row is also a line of text beside them, and a row with a clock can be selected.

import { byId, count, draw, make, setText } from "./page.js";
import { relation } from "./vector_clocks.js";

const LANE = 54;
const ROW = 24;
const LEFT = 44;
const RELATIONS = { same: "selected", before: "before", after: "after", concurrent: "concurrent" };

// Each mark has its own shape, so that the diagram does not depend on colour.
const DOT = "M-5.5 0a5.5 5.5 0 1 0 11 0a5.5 5.5 0 1 0-11 0";
const CROSS = "M-5-5L5 5M-5 5L5-5";
const SHAPES = {
  event: DOT,
  same: "M-8 0a8 8 0 1 0 16 0a8 8 0 1 0-16 0M-4 0a4 4 0 1 0 8 0a4 4 0 1 0-8 0",
  before: "M0-7L7 6H-7Z",
  after: "M0 7L7-6H-7Z",
  concurrent: "M0-7L7 0L0 7L-7 0Z",
  crash: CROSS,
  pause: "M-3-6V6M3-6V6",
  fault: "M3-7L-3 0H3L-3 7",
  recovery: "M-5 0H5M0-5V5",
  leader: "M0-7L2-2L7-2L3 1.5L4.5 7L0 3.5L-4.5 7L-3 1.5L-7-2L-2-2Z",
  message: "M-3.5-3.5h7v7h-7Z",
  gap: DOT,
};
const KEY = {
  event: "event",
  crash: "crash",
  pause: "pause",
  fault: "network or disk fault",
  recovery: "recovery",
  leader: "leader",
  message: "recorded step without a clock",
  gap: "not stored",
};

/** Identifies an event across redraws, during which its clock may be renumbered. */
const keyOf = ({ host, event, attempt }) => [host, event, attempt?.epoch, attempt?.number].join(" ");
const shape = (mark, attributes) => draw("path", { d: SHAPES[mark], "data-mark": mark, ...attributes });
const symbol = (mark) => draw("svg", { viewBox: "-9 -9 18 18", width: 18, height: 18, "aria-hidden": "true" }, shape(mark));
const legend = (label, entries) => make("ul", { class: "order-legend", "aria-label": label }, ...entries.map(([mark, text]) => make("li", {}, symbol(mark), text)));

/** `selection.key` names the selected event. The caller keeps `selection`, so that it survives a redraw. */
export function spaceTimeDiagram(diagram, selection) {
  const { lanes, rows } = diagram;
  const clockText = ({ clock }) => `[${lanes.map((lane) => clock[lane] ?? 0).join(" ")}]`;
  const { picture, marks } = drawLanes(diagram);
  const lines = rows.map((row) => line(row, clockText, () => select(row)));
  const summary = make("span", { role: "status" });
  const clear = make("button", { type: "button", id: "order-clear", class: "link", click: deselect }, "Clear the selection");

  function deselect() {
    // The button disappears, so the focus moves on to the diagram.
    byId("order-scroll").focus({ preventScroll: true });
    select(undefined);
  }

  function select(chosen) {
    selection.key = chosen && keyOf(chosen);
    clear.hidden = !chosen;
    const counts = { same: 0, before: 0, after: 0, concurrent: 0 };
    rows.forEach((row, index) => {
      if (!row.clock) return;
      const mark = chosen ? relation(row.clock, chosen.clock) : "event";
      counts[mark] += 1;
      marks[index].setAttribute("d", SHAPES[mark]);
      marks[index].dataset.mark = lines[index].dataset.row = mark;
      lines[index].querySelector("input").checked = row === chosen;
      setText(lines[index].querySelector(".order-relation"), RELATIONS[mark] ?? "");
    });
    setText(summary, chosen
      ? `${count(counts.before, "event")} happened before ${clockText(chosen)}, ${counts.after} after it, and ${counts.concurrent} concurrently.`
      : "Select an event to compare its clock with the others.");
  }
  select(rows.find((row) => row.clock && keyOf(row) === selection.key));

  const sheet = make("div", { class: "space-time" },
    make("div", { class: "order-hosts", "aria-hidden": "true" },
      ...lanes.map((lane) => make("span", { class: "order-host" }, lane.replace(/^order_/, "").replaceAll("_", " "))),
      make("span", { class: "order-clock" }, "vector clock")),
    make("div", { class: "order-rows" }, make("div", { role: "radiogroup", "aria-label": "Events" }, ...lines), picture));
  for (const [name, pixels] of Object.entries({ lane: LANE, row: ROW, left: LEFT, lanes: widthOf(diagram) })) sheet.style.setProperty(`--order-${name}`, `${pixels}px`);
  return [
    make("p", { class: "order-selection" }, summary, " ", clear),
    make("div", { class: "order-scroll", id: "order-scroll", role: "region", tabindex: 0, "aria-label": "Space-time diagram" }, sheet),
    legend("Legend of the selection", [
      ["same", "selected"],
      ["before", "before: no entry of its clock is greater"],
      ["after", "after: no entry is smaller"],
      ["concurrent", "concurrent: some entries are greater, some smaller"],
    ]),
    legend("Legend of the marks", Object.entries(KEY).filter(([mark]) => rows.some((row) => row.mark === mark))),
  ];
}

function line(row, clockText, onSelect) {
  const text = make("span", { class: "order-text" }, row.text);
  if (!row.clock) return make("div", { class: "order-row", "data-row": row.mark }, text);
  // Radio buttons give the arrow keys for free. `form` detaches them from the dialog's form, which Enter would submit.
  const radio = make("input", { type: "radio", name: "order-event", form: "none", id: `order-event ${keyOf(row)}`.replaceAll(" ", "-"), change: onSelect });
  return make("label", { class: "order-row" }, radio, text, make("code", { class: "order-clock" }, clockText(row)), make("span", { class: "order-relation" }));
}

/** Leaves room for the labels of the last lane. */
function widthOf({ lanes, rows }) {
  const labels = rows.filter((row) => row.event && row.lane === lanes.at(-1)).map((row) => 20 + row.event.length * 6.5);
  return LEFT + (lanes.length - 1) * LANE + Math.max(LANE, ...labels);
}

/** Returns the picture, and each row's mark in it. */
function drawLanes({ lanes, rows, arrows }) {
  const [width, height] = [widthOf({ lanes, rows }), rows.length * ROW];
  const laneX = (lane) => LEFT + lanes.indexOf(lane) * LANE;
  const x = (row) => laneX(row.lane);
  const y = (row) => (rows.indexOf(row) + 0.5) * ROW;
  const marks = rows.map((row) => row.lane && shape(row.mark, { transform: `translate(${x(row)} ${y(row)})` }));

  function path({ from, to, via, bend }) {
    // An arrow over several rows is curved, so that it does not run through the marks between its ends.
    const sag = (endX, endY) => (endY - y(from) > ROW ? [x(from) + (endX - x(from)) * 0.3, endY] : [x(from), y(from)]);
    const [lastX, lastY] = via ? [laneX(via), y(bend) - ROW / 2] : sag(x(to), y(to));
    // Stop short of the mark, so that the arrowhead stays visible.
    const share = 1 - 9 / Math.hypot(x(to) - lastX, y(to) - lastY);
    const end = [lastX + (x(to) - lastX) * share, lastY + (y(to) - lastY) * share];
    return `M${x(from)},${y(from)} Q${via ? `${sag(lastX, lastY)} ${lastX},${lastY} L` : `${lastX},${lastY} `}${end}`;
  }

  /** A label stands on the side from which no arrow arrives. */
  function label(row) {
    const isLeft = arrows.some(({ from, to, via }) => to === row && laneX(via ?? from.lane) > x(row));
    return draw("text", { x: x(row) + (isLeft ? -11 : 11), y: y(row) + 2, "text-anchor": isLeft ? "end" : "start" }, row.event);
  }

  function lost(row) {
    const end = [x(row) + (laneX(row.lostTo) - x(row)) * 0.7, y(row) + ROW / 4];
    return draw("g", { class: "order-lost" }, draw("path", { d: `M${x(row)} ${y(row)}L${end}` }), draw("path", { d: CROSS, transform: `translate(${end}) scale(0.7)` }));
  }

  const picture = draw("svg", { width, height, role: "img", "aria-label": `The lanes of ${lanes.join(", ")}. The rows beside them say the same in words.` },
    draw("marker", { id: "order-arrowhead", viewBox: "0 -4 8 8", refX: 7, markerWidth: 6, markerHeight: 6, orient: "auto" }, draw("path", { d: "M0-4L8 0L0 4Z" })),
    ...lanes.map((lane) => draw("line", { class: "order-lane", x1: laneX(lane), x2: laneX(lane), y2: height })),
    ...rows.filter((row) => row.isOutage).map((row) => draw("line", { class: "order-outage", x1: x(row), x2: x(row), y1: y(row), y2: row.end ? y(row.end) : height })),
    ...arrows.map((arrow) => draw("path", { class: arrow.isLog ? "order-arrow order-log" : "order-arrow", d: path(arrow), "marker-end": "url(#order-arrowhead)" })),
    ...arrows.filter((arrow) => arrow.via).map(({ via, bend }) => draw("circle", { class: "order-bend", cx: laneX(via), cy: y(bend) - ROW / 2, r: 3 })),
    ...rows.filter((row) => row.lostTo).map(lost),
    ...marks.filter(Boolean),
    ...rows.filter((row) => row.event).map(label));
  return { picture, marks };
}
