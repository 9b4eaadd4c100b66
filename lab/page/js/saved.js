// The recording inside a saved file (lab/player.py), or null on the live page.
//
// - `clusters` and `processes`: the names of the nodes by cluster, and of the other processes.
// - `stretches`: runs of consecutive events, each as { events, frame } with the frame before them, if there was one.
// - `experiment`: the run to narrate, if any (lab/experiments.py). An exercise adds its `texts`: title, question, theory.
// - `orders`: { trace, recorded } for each order with a diagram.
// - `diagram`: a space-time diagram that takes the place of the clusters, if any (saved_diagram.js).
//
// An exercise has no clock, so its `at_ms` are 0. Its messages say `is_lost`, and `shown_until` which event they are drawn.

export const saved = JSON.parse(document.getElementById("saved")?.textContent ?? "null");
