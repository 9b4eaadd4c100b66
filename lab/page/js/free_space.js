// Finds places along a message's arrow that hide no node. An arrow between two clusters passes over other nodes.

const OBSTACLES = ".ring .disc, .ring .labels > :not(:empty), #services .node, .stage h2, #progress .panel";
const MARGIN = 7;
const SHARES = Array.from({ length: 19 }, (_, place) => (place + 1) / 20);

/** Returns the shares of an arrow's length, starting with those nearest to `preferred`. */
export const sharesNear = (preferred) => [preferred, ...SHARES].sort((a, b) => Math.abs(a - preferred) - Math.abs(b - preferred));

/** Returns the first of the points at which a box of this size covers the least. A point is its centre, as { x, y } in `layer`. */
export function freest(layer, points, width, height) {
  const origin = layer.getBoundingClientRect();
  const boxes = [...document.querySelectorAll(OBSTACLES)].map((element) => element.getBoundingClientRect()).filter((box) => box.width);
  const overlap = (centre, size, low, high) => Math.max(0, Math.min(centre + size / 2, high + MARGIN) - Math.max(centre - size / 2, low - MARGIN));
  const area = ({ x, y }, box) => overlap(origin.x + x, width, box.left, box.right) * overlap(origin.y + y, height, box.top, box.bottom);
  // What lies outside the layer is cut off, so it counts as covered.
  const covered = points.map((point) => Math.round(boxes.reduce((sum, box) => sum + area(point, box), width * height - area(point, origin))));
  return points[covered.indexOf(Math.min(...covered))];
}
