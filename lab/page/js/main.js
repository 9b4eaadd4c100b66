// Receives the event stream and dispatches each part of the lab's state to its view.

import { showClusters, showElections, showNews, showNode } from "./clusters.js";
import { showCustomers } from "./customers.js";
import { showExperiment } from "./experiments.js";
import { showFaults, showLimits, showProcesses, showUnavailable } from "./processes.js";
import { showPromise, showQueue } from "./promises.js";
import { Recording } from "./recording.js";
import { byId, post, setText } from "./page.js";

const VIEWS = {
  node: showNode,
  elections: showElections,
  news: showNews,
  limits: showLimits,
  unavailable: showUnavailable,
  processes: showProcesses,
  faults: showFaults,
  customers: showCustomers,
  promise: showPromise,
  queue: showQueue,
  experiment: showExperiment,
};
const recording = new Recording(show);
const stream = new EventSource("events");
stream.addEventListener("message", (event) => recording.add(JSON.parse(event.data)));

/** A part's name is a key of VIEWS, optionally followed by a space and a subject, such as "node db-node1". */
function show({ clusters, ...parts }) {
  // The clusters are drawn first, because other parts render into their elements.
  if (clusters) showClusters(clusters);
  for (const [name, value] of Object.entries(parts)) {
    const [view, subject] = name.split(" ");
    VIEWS[view](value, subject);
  }
}

setInterval(() => {
  const isLive = stream.readyState === EventSource.OPEN;
  const state = isLive ? recording.state : "No connection. What you see may be old.";
  setText(byId("connection"), state);
  document.body.classList.toggle("stale", !isLive);
}, 500);

byId("heal").addEventListener("click", () => post("heal"));
byId("pause").addEventListener("click", () => recording.pause(byId("pause").ariaPressed !== "true"));
byId("moment").addEventListener("input", () => recording.goBack(-byId("moment").value));
byId("replay").addEventListener("click", () => recording.replay());
