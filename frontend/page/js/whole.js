// Reloads the page if a script or stylesheet fails to load, for example because a phone switched networks.

const again = performance.getEntriesByType("navigation")[0]?.type === "reload";

addEventListener("error", ({ target }) => {
  if (target instanceof Element && target.matches("script, link")) {
    // If the file is still missing after a reload, wait longer before the next one.
    setTimeout(() => location.reload(), again ? 3_000 : 500);
  }
}, true);
