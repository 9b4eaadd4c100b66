// The projector view shows only the followed cluster, with large text (projector.css).

import { byId } from "./page.js";

const [button, follow] = [byId("projector"), byId("follow")];
const isOn = () => button.getAttribute("aria-pressed") === "true";
let wanted = "";

export function setProjector(on) {
  button.setAttribute("aria-pressed", String(on));
  follow.options[0].disabled = on;
  follow.value = on ? follow.value || wanted || follow.options[1]?.value : "";
  follow.dispatchEvent(new Event("change", { bubbles: true }));
}

/** Names the cluster in which an experiment takes place. The projector view turns to it. */
export function suggestCluster(cluster) {
  wanted = cluster;
  if (!isOn()) return;
  follow.value = cluster;
  setProjector(true);
}

button.addEventListener("click", () => setProjector(!isOn()));
follow.addEventListener("change", () => {
  if (isOn()) document.documentElement.dataset.projector = follow.value;
  else delete document.documentElement.dataset.projector;
  for (const panel of byId("clusters").children) panel.hidden = isOn() && panel.id !== follow.value;
  // The nodes have moved, and the messages must follow them.
  dispatchEvent(new Event("resize"));
});
