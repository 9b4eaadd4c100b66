// Draws the messages that travel between the nodes.
//
// A paused view shows every message that is under way. Slow motion moves the followed messages in step with their events.
// All others arrive within a millisecond, so each link shows only a sample of them, at a speed that the eye can follow.

import { describe, fateOf, HEARTBEAT, LATE_MS, recipientOf, titleOf } from "./events.js";
import { drawDetails } from "./event_list.js";
import { freest, sharesNear } from "./free_space.js";
import { hostOf } from "./order_words.js";
import { byId, make, setData, setText } from "./page.js";
import { recording } from "./recording.js";
import { TRAVEL_MS } from "./slow_motion.js";

// Each message's family, which sets its colour, and the letter of a request. A response shows its result instead.
const LOOKS = {
  Probe: ["vote", "!"], PreVote: ["pre-vote", "?"], PreVoteResponse: ["pre-vote"], RequestVote: ["vote", "V"], RequestVoteResponse: ["vote"], TimeoutNow: ["vote", "T"],
  AppendEntries: ["append", "A"], AppendEntriesResponse: ["append"], InstallSnapshot: ["append", "S"], InstallSnapshotResponse: ["append"],
  Election: ["vote", "E"], Answer: ["vote"], Coordinator: ["append", "C"], Ping: ["append", "?"], Pong: ["append"],
  ReadIndex: ["append", "I"], ReadIndexResponse: ["append"],
  Prepare: ["commit", "P"], Vote: ["commit"], Decide: ["commit", "D"], Acknowledgement: ["commit"], Resolve: ["commit", "R"], Resolution: ["commit"],
};
const SAMPLE_TRAVEL_MS = 550;
// A paused view keeps a lost message on the screen for this much of the recording.
const LOST_SHOWN_MS = 200;
// How far along its way a paused message is drawn. A lost one gets no further than the middle.
const [SENT, MIDDLE, ARRIVED] = [0.15, 0.5, 0.92];
// As in stage.css: the size of a message's button, and how far its arrow lies beside the line between the two nodes.
const [BUTTON_PX, ASIDE_PX] = [24, 9];
const layer = byId("messages");
// The name of the paused view's current message.
const title = layer.appendChild(make("span", { id: "message-title", "aria-hidden": "true", hidden: "" }));
const reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");
// The messages on the screen, by the key that limits how many there are.
const drawn = new Map();
// The mode and schedule of the previous call, the last event that it drew, and the last that it checked for loss.
let previous = {};

export function drawMessages() {
  const { mode, times, shown } = recording;
  const isContinued = mode === previous.mode && times === previous.times;
  if (!isContinued || !shown) keepOnly([]);
  title.hidden = true;
  // Moving messages cannot be reached by keyboard. Pausing or stepping makes them stand still.
  layer.setAttribute("aria-hidden", String(mode !== "paused"));
  if (!shown) return void (previous = {});
  if (!isContinued) previous = { mode, times, number: shown.event.number - 1, checked: shown.event.number };
  if (mode === "paused") drawStill(shown);
  else if (mode === "slow") drawSlowly(times);
  else drawLive(shown);
  previous.number = shown.event.number;
}

addEventListener("resize", () => {
  keepOnly([]);
  drawMessages();
});

const since = (number) => recording.entries.slice(recording.placeOf(number) + 1, recording.place + 1);
const fate = (entry) => fateOf(entry, recording.newest.frame.at_ms);
const isStuck = (entry) => ["lost", "delayed"].includes(fate(entry));
const linkOf = (entry) => `${entry.event.node} ${recipientOf(entry)} ${entry.event.message} ${entry.level === HEARTBEAT}`;

function keepOnly(keys) {
  for (const [key, element] of drawn) {
    if (keys.includes(key)) continue;
    element.remove();
    drawn.delete(key);
  }
}

function drawStill(shown) {
  const current = shown.departure ?? shown;
  const underWay = new Map(current.event.kind === "sent" ? [[linkOf(current), current]] : []);
  for (let place = recording.place; place >= 0; place -= 1) {
    const entry = recording.entries[place];
    const age = shown.frame.at_ms - entry.frame.at_ms;
    if (age > LATE_MS) break;
    if (entry.event.kind !== "sent" || underWay.has(linkOf(entry)) || entry.arrival?.event.number <= shown.event.number) continue;
    if (entry.event.shown_until < shown.event.number) continue;
    if (!isStuck(entry) || age < LOST_SHOWN_MS) underWay.set(linkOf(entry), entry);
  }
  keepOnly([...underWay.values()]);
  for (const entry of underWay.values()) {
    const element = drawn.get(entry) ?? add(entry, entry);
    const hasArrived = entry.arrival === shown;
    if (!element) continue;
    const preferred = entry === shown && !isStuck(entry) ? SENT : MIDDLE;
    const share = hasArrived ? ARRIVED : freest(layer, sharesNear(preferred).map(element.pointAt), BUTTON_PX / 2, BUTTON_PX / 2).share;
    element.style.setProperty("--progress", share);
    if (entry === current) drawTitle(entry, sharesNear(share).map(element.pointAt));
    setData(element, { current: entry === current, lost: !hasArrived && isStuck(entry) });
  }
}

function drawTitle({ event }, points) {
  // A message of two-phase commit passes other nodes, so its name says whom it concerns.
  const { participant } = event.fields;
  setText(title, titleOf(event) + (participant ? ` ${hostOf(event.node) === participant ? "from" : "to"} ${participant}` : ""));
  title.hidden = false;
  const [width, height] = [title.offsetWidth, title.offsetHeight];
  const [across, down] = [(width + BUTTON_PX) / 2, (height + BUTTON_PX) / 2];
  const [button] = points;
  // A long name does not fit between two nodes, and has to stand further from its arrow.
  const beside = [down, 2 * down, 3 * down]
    .flatMap((away) => points.flatMap(({ x, y }) => [{ x, y: y - away }, { x, y: y + away }, { x: x - across, y }, { x: x + across, y }]))
    .filter(({ x, y }) => Math.abs(x - button.x) > across - 1 || Math.abs(y - button.y) > down - 1);
  const { x, y } = freest(layer, beside, width, height);
  const left = Math.max(0, Math.min(x - width / 2, layer.clientWidth - width));
  title.style.translate = `${Math.round(left)}px ${Math.round(y - height / 2)}px`;
}

function drawSlowly(times) {
  for (const entry of since(previous.number)) {
    if (entry.event.kind !== "sent") continue;
    const travelMs = times.get(entry.arrival) - times.get(entry);
    if (isStuck(entry)) fly(entry, linkOf(entry), TRAVEL_MS * recording.slowness);
    else if (recording.isFollowed(entry) && travelMs >= TRAVEL_MS * recording.slowness - 1) fly(entry, entry, travelMs);
    else sample(entry, SAMPLE_TRAVEL_MS / 2);
  }
}

/** The live view does not know a message's fate when it is sent. So it draws it when it has arrived, or is overdue. */
function drawLive(shown) {
  for (const { departure } of since(previous.number)) if (departure) sample(departure, SAMPLE_TRAVEL_MS);
  for (const entry of since(previous.checked)) {
    if (shown.frame.at_ms - entry.event.at_ms <= LATE_MS) break;
    if (entry.event.kind === "sent" && !entry.arrival) sample(entry, SAMPLE_TRAVEL_MS);
    previous.checked = entry.event.number;
  }
}

/** A response waits for its request to arrive, and a request blocks its link until the response is back. */
function sample(entry, travelMs) {
  fly(entry, linkOf(entry), travelMs, LOOKS[entry.event.message][1] ? { endDelay: travelMs } : { delay: travelMs });
}

function fly(entry, key, duration, delays = {}) {
  const element = !drawn.has(key) && add(entry, key);
  if (!element) return;
  const isLost = recording.mode === "live" ? !entry.arrival : isStuck(entry);
  setData(element, { moving: true, lost: isLost, current: key === entry });
  const stops = reducedMotion.matches ? [MIDDLE, MIDDLE] : isLost ? [0, MIDDLE, MIDDLE] : [0, 1];
  const keyframes = stops.map((progress) => ({ translate: `${progress * element.length}px`, opacity: 1 }));
  element.firstChild.tabIndex = -1;
  element.firstChild.animate(keyframes, { duration, ...delays }).onfinish = () => {
    element.remove();
    if (drawn.get(key) === element) drawn.delete(key);
  };
}

/** Adds an arrow from the sender to the recipient, with a button that slides along it. Both must be on the page. */
function add(entry, key) {
  const { event } = entry;
  const [from, to] = [event.node, recipientOf(entry)].map(circleOf);
  if (!from || !to) return null;
  const [family, letter] = LOOKS[event.message];
  const isRefusal = /refused|rejected|abort|busy/.test(titleOf(event));
  const element = make("div", { class: `message ${family} ${letter ? "request" : "response"} ${entry.level === HEARTBEAT ? "heartbeat" : ""}` },
    make("button", { type: "button", "aria-label": describe(entry), "data-title": titleOf(event), "data-sign": letter ?? (isRefusal ? "−" : "+"), click: () => inspect(entry) }));
  const angle = Math.atan2(to.y - from.y, to.x - from.x);
  element.length = Math.hypot(to.x - from.x, to.y - from.y) - from.radius - to.radius;
  element.pointAt = (share) => {
    const [along, cos, sin] = [from.radius + share * element.length, Math.cos(angle), Math.sin(angle)];
    return { share, x: from.x + along * cos - ASIDE_PX * sin, y: from.y + along * sin + ASIDE_PX * cos };
  };
  const geometry = { x: `${from.x}px`, y: `${from.y}px`, angle: `${angle}rad`, start: `${from.radius}px`, length: `${element.length}px` };
  for (const [name, value] of Object.entries(geometry)) element.style.setProperty(`--${name}`, value);
  layer.append(element);
  drawn.set(key, element);
  return element;
}

/** Returns where a node is in the layer. A cluster's name gives the middle of its ring, and a hidden participant its card. */
function circleOf(name) {
  const places = [name, name === "db_node" ? "database" : hostOf(name)].map((id) => byId(id)?.querySelector(":scope > .disc, :scope > .ring"));
  const element = places.find((each) => each?.offsetWidth);
  if (!element) return null;
  const [box, origin] = [element.getBoundingClientRect(), layer.getBoundingClientRect()];
  return { x: box.x + box.width / 2 - origin.x, y: box.y + box.height / 2 - origin.y, radius: element.matches(".disc") ? box.width / 2 + 4 : 0 };
}

function inspect(entry) {
  if (recording.mode === "paused") drawDetails(entry);
  else recording.showAt(entry.event.number);
}
