// Draws a saved file's own space-time diagram, as far as the shown event. The assignment on vector clocks has one.

import { byId, make } from "./page.js";
import { recording } from "./recording.js";
import { spaceTimeDiagram } from "./space_time.js";

/** `rows` are those of space_time.js, each with its event's `number`. An arrow is the positions of two rows. */
export function showSavedDiagram({ lanes, rows, arrows }) {
  const panel = byId("clusters").appendChild(make("section", { class: "panel", id: "saved-diagram", "aria-label": "The run" }));
  const selection = {};
  let count = 0;
  recording.onFrame(() => {
    const shown = rows.filter((row) => row.number <= recording.shown.event.number);
    if (shown.length === count) return;
    count = shown.length;
    const drawn = arrows.filter(([, to]) => to < count).map(([from, to]) => ({ from: rows[from], to: rows[to] }));
    panel.replaceChildren(...spaceTimeDiagram({ lanes, rows: shown, arrows: drawn }, selection));
  });
}
