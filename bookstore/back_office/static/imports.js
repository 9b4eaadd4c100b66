// Follows the progress of an import, and keeps a preview from being applied after its choices were changed.

import { timeout } from "./timeout.js";

const RETRY_MS = 2000;

document.getElementById("mapping")?.addEventListener("input", () => {
  document.querySelector("#apply button")?.setAttribute("disabled", "");
  document.getElementById("outdated")?.removeAttribute("hidden");
});

// The server holds each request for a moment while the job runs, so this loop needs no pause.
for (let shown = document.getElementById("progress"); shown; ) {
  try {
    const response = await fetch(location.href, { redirect: "manual", signal: timeout(30_000) });
    const next = new DOMParser().parseFromString(await response.text(), "text/html").getElementById("progress");
    if (!next) location.reload();
    else if (next.isEqualNode(shown)) continue;
    else shown.replaceWith(next);
    shown = next;
  } catch {
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}
