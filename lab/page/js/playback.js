// The controls that pause, step through, scrub and replay the recording.

import { byId, momentOf, setText } from "./page.js";
import { recording } from "./recording.js";

// From the live view, a replay starts at the latest fault if it is this recent, and otherwise a moment ago.
const RECENT_FAULT_MS = 60_000;
const MOMENT_MS = 1000;
const STEP_KEYS = { ArrowLeft: -1, ArrowRight: 1 };
const scrubber = byId("moment");

export function drawPlayback(frame) {
  const { mode, entries, newest } = recording;
  const time = momentOf(frame);
  setText(byId("mode"), { live: "Live.", paused: `Paused at ${time}`, slow: `Slow motion ${time}` }[mode]);
  for (const [id, itsMode] of [["pause", "paused"], ["replay", "slow"], ["live", "live"]]) byId(id).setAttribute("aria-pressed", String(mode === itsMode));
  Object.assign(scrubber, { min: entries[0]?.event.number ?? 0, max: newest?.event.number ?? 0, value: frame.number });
  scrubber.setAttribute("aria-valuetext", mode === "live" ? "live" : time);
}

const pause = () => recording.showAt(recording.shown?.event.number);

function replay() {
  if (recording.mode === "live" && recording.newest) {
    const now = recording.newest.frame.at_ms;
    const fault = recording.milestones.findLast(({ event }) => event.what === "fault began" && now - event.at_ms < RECENT_FAULT_MS);
    const start = fault ?? recording.entries.find(({ frame }) => now - frame.at_ms <= MOMENT_MS);
    recording.showAt(start.event.number - 1);
  }
  recording.replay();
}

byId("back").addEventListener("click", () => recording.step(-1));
byId("forward").addEventListener("click", () => recording.step(1));
byId("pause").addEventListener("click", pause);
byId("replay").addEventListener("click", replay);
byId("live").addEventListener("click", () => recording.goLive());
scrubber.addEventListener("input", () => recording.showAt(Number(scrubber.value)));

function readChoices() {
  Object.assign(recording, { cluster: byId("follow").value, level: Number(byId("level").value), slowness: Number(byId("slowness").value) });
  if (recording.mode === "slow") recording.replay();
}
byId("choices").addEventListener("change", readChoices);
// A browser restores the choices after a reload.
addEventListener("pageshow", readChoices);

addEventListener("keydown", (event) => {
  if (event.altKey || event.ctrlKey || event.metaKey || document.querySelector("dialog[open]")) return;
  if (event.key in STEP_KEYS) recording.step(STEP_KEYS[event.key]);
  else if (event.key === " " && !event.target.matches("button, summary, select")) (recording.mode === "paused" ? replay : pause)();
  else return;
  event.preventDefault();
});
