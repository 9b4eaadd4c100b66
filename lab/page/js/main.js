// Dispatches each part of the lab's state to its view, from the event stream or a saved file, and draws the frames.

import { drawClusters, showClusters } from "./clusters.js";
import { drawOrders, showCompleted, showCustomers } from "./customers.js";
import { drawEvents } from "./event_list.js";
import { showExperiment } from "./experiments.js";
import { drawMessages } from "./messages.js";
import { byId, post, setText } from "./page.js";
import { drawPlayback } from "./playback.js";
import { drawServices, showFaults, showProcesses } from "./processes.js";
import { drawProgress } from "./progress.js";
import { setProjector } from "./projector.js";
import { showPromise, showQueue } from "./promises.js";
import { recording } from "./recording.js";
import { saved } from "./saved.js";
import { showSavedDiagram } from "./saved_diagram.js";
import { save } from "./saving.js";

const VIEWS = {
  processes: showProcesses,
  faults: showFaults,
  customers: showCustomers,
  promise: showPromise,
  queue: showQueue,
  completed: showCompleted,
  experiment: showExperiment,
};

for (const view of [drawClusters, drawServices, drawProgress, drawOrders, drawEvents, drawPlayback, drawMessages]) recording.onFrame(view);

/** A part's name is a key of VIEWS, optionally followed by a space and a subject, such as "promise stock". */
function show({ clusters, recorded, ...parts }) {
  // Other parts render into the clusters' elements, and refer to recorded events.
  if (clusters) showClusters(clusters);
  if (recorded) recording.add(recorded);
  for (const [name, value] of Object.entries(parts)) {
    const [view, subject] = name.split(" ");
    VIEWS[view]?.(value, subject);
  }
}

function showConnection(problem) {
  setText(byId("connection"), problem);
  document.body.classList.toggle("stale", Boolean(problem));
}

function connect() {
  const stream = new EventSource("events");
  stream.addEventListener("message", (event) => show(JSON.parse(event.data)));
  stream.addEventListener("error", () => showConnection("No connection. What you see may be old."));
  stream.addEventListener("open", () => {
    showConnection("");
    // Each connection starts with the nodes' latest events, and a restarted lab numbers its events anew.
    recording.clear();
  });
  byId("heal").addEventListener("click", () => post("heal"));
  byId("save").addEventListener("click", save);
}

function replay({ clusters, processes, stretches, experiment, diagram }) {
  document.body.classList.add("saved");
  show({ clusters, processes: processes.map((name) => ({ name })) });
  recording.load(stretches);
  if (experiment?.texts) {
    // An exercise has one cluster, no verification, and participants only if it is about two-phase commit.
    byId("progress").hidden = !recording.newest.frame.standings.length;
    byId("verification").hidden = true;
    setProjector(true);
  }
  if (diagram) showSavedDiagram(diagram);
  if (experiment) showExperiment(experiment);
}

if (saved) replay(saved);
else connect();
