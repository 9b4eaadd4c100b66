// Draws an order's events as a space-time diagram, with one lane per host and time running downwards.

import { draw } from "./page.js";

const LANE = 148;
const ROW = 34;
const TOP = 46;

/** `events` are in causal order, each with its host, its name and its vector clock. */
export function spaceTimeDiagram(events) {
  const hosts = [...new Set(events.map((event) => event.host))];
  const x = (event) => hosts.indexOf(event.host) * LANE + 16;
  const y = (event) => events.indexOf(event) * ROW + TOP;
  const width = hosts.length * LANE + 10;
  const height = events.length * ROW + TOP;
  return draw("svg", { class: "space-time", viewBox: `0 0 ${width} ${height}`, width, height, role: "img", "aria-label": `${events.length} events at ${hosts.length} hosts. The list below has them all.` },
    ...hosts.map((host, lane) => draw("text", { x: lane * LANE + 4, y: 14, class: "host" }, host)),
    ...hosts.map((host, lane) => draw("line", { x1: lane * LANE + 16, x2: lane * LANE + 16, y1: 24, y2: height, class: "lane" })),
    ...messages(events).map(([from, to]) => draw("path", { d: curve(x(from), y(from), x(to), y(to)), class: "message" })),
    ...events.map((event) => draw("circle", { cx: x(event), cy: y(event), r: 6 })),
    ...events.map((event) => draw("text", { x: x(event) + 11, y: y(event) + 4 }, event.event)),
  );
}

/** Message arrows are curved, so that they do not cross the events of other hosts or the events' labels. */
const curve = (x1, y1, x2, y2) => `M ${x1} ${y1} Q ${x1 < x2 ? `${x1} ${y2}` : `${x2} ${y1}`} ${x2} ${y2}`;

/** Infers [send, receive] pairs of events from the vector clocks, leaving out pairs that other pairs imply. */
export function messages(events) {
  const last = {};
  const pairs = [];
  for (const event of events) {
    const known = last[event.host]?.clock ?? {};
    const news = events.filter((each) => each.host !== event.host && each.clock[each.host] === event.clock[each.host] && each.clock[each.host] > (known[each.host] ?? 0));
    for (const each of news) {
      const isImplied = news.some((other) => other !== each && (other.clock[each.host] ?? 0) >= each.clock[each.host]);
      if (!isImplied) pairs.push([each, event]);
    }
    last[event.host] = event;
  }
  return pairs;
}
