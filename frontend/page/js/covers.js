// Shows book covers, and draws one for a book that has no image. A book's subject selects the motif of a drawn cover,
// and its title seeds the colours and all other details.

const SVG = "http://www.w3.org/2000/svg";
const WIDTH = 120;
const HEIGHT = 180;

// Each palette has a background colour and three foreground colours (inks).
const PALETTES = [
  ["#1f3a4d", "#e8b04b", "#d9583b", "#f3e9d2"],
  ["#7a2e3a", "#f0c9a0", "#e27d60", "#f8eedd"],
  ["#2f5d50", "#f2d48a", "#e76f51", "#f6efe0"],
  ["#eadfc8", "#c8553d", "#2d4654", "#e3a857"],
  ["#3b3355", "#f2a65a", "#ee6c4d", "#f4efe6"],
  ["#d9a441", "#27474e", "#b33c2e", "#f7efdc"],
  ["#c4523d", "#f5e6c8", "#2a3d45", "#f0b35b"],
  ["#7fa39a", "#27474e", "#d4603f", "#f4ead5"],
  ["#24324a", "#9fc2c0", "#e08e45", "#f0e6d0"],
  ["#e8d3c5", "#7a2e3a", "#3f6c6a", "#e3a04f"],
];

const MOTIFS = [
  [stitches, ["sampler"]],
  [orbits, ["science fiction", "space", "physics", "cosmology", "astronomy", "empire"]],
  [tiles, ["programming", "computer science", "software engineering", "mathematics", "algorithms", "cyberpunk"]],
  [waves, ["sea", "islands", "desert", "travel", "adventure", "river", "voyage"]],
  [peaks, ["fantasy", "magic", "nature", "epic", "myth", "children", "fable"]],
  [rings, ["dystopia", "crime", "gothic", "guilt", "mind", "psychology", "philosophy", "illness", "horror"]],
  [petals, ["love", "family", "friendship", "biology", "growing up", "faith"]],
  [arches, ["history", "politics", "justice", "city", "war", "society"]],
  [bars, ["music", "economics", "management", "craft", "operations", "memoir", "comedy"]],
];

// Shows the book's cover in `frame`. The frame has a fixed size, so nothing moves when the image arrives.
export function showCover(frame, book) {
  const shown = book.cover || book.title;
  if (frame.dataset.shown === shown) {
    return;
  }
  frame.dataset.shown = shown;
  const draw = () => frame.replaceChildren(drawCover(book));
  if (!book.cover) {
    draw();
    return;
  }
  // A book's own page already contains the image element. The image may have failed to load before this script ran.
  let image = frame.querySelector("img");
  if (image?.getAttribute("src") !== book.cover) {
    image = Object.assign(new Image(), { alt: "", loading: "lazy", decoding: "async", src: book.cover });
    frame.replaceChildren(image);
  } else if (image.complete && !image.naturalWidth) {
    draw();
  }
  image.addEventListener("error", () => frame.contains(image) && draw());
}

function drawCover({ title, subjects = [] }) {
  const dice = diceOf(title);
  const [ground, ...inks] = PALETTES[dice(PALETTES.length)];
  const [motif] = MOTIFS.find(([, about]) => subjects.some((subject) => about.includes(subject))) ?? MOTIFS[1 + dice(MOTIFS.length - 1)];
  const cover = element("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, "aria-hidden": "true" });
  cover.append(element("path", { fill: ground, d: box(0, 0, WIDTH, HEIGHT) }));
  for (const [ink, d] of motif(dice)) {
    cover.append(element("path", { fill: [ground, ...inks][ink], d, "fill-rule": "evenodd" }));
  }
  return cover;
}

// Each motif function returns its layers from back to front. A layer is a palette index and an SVG path.

function orbits(dice) {
  const [x, y, size] = [35 + dice(50), 55 + dice(70), 20 + dice(14)];
  const circles = [16, 30, 46, 64].map((gap) => disc(x, y, size + gap) + disc(x, y, size + gap - 1.4));
  const moons = [16, 30, 46].map((gap) => {
    const angle = dice(628) / 100;
    return disc(x + (size + gap) * Math.cos(angle), y + (size + gap) * Math.sin(angle), 3 + dice(5));
  });
  return [[3, circles.join("")], [1, disc(x, y, size)], [2, moons.join("")]];
}

function tiles(dice) {
  const layers = ["", "", "", ""];
  for (const [x, y] of cells(30)) {
    const [left, top] = [dice(2), dice(2)];
    const [cornerX, cornerY] = [x + 30 * left, y + 30 * top];
    const [toX, toY] = [x + 30 * (1 - left), y + 30 * (1 - top)];
    layers[dice(4)] += `M${cornerX} ${cornerY}H${toX}A30 30 0 0 ${left === top ? 1 : 0} ${cornerX} ${toY}z`;
  }
  return layers.map((d, ink) => [ink, d]);
}

function waves(dice) {
  const [length, height, top] = [20 + dice(16), 8 + dice(8), 75 + dice(25)];
  const sea = [2, 3, 1, 2, 0, 3].map((ink, row) => {
    const start = -dice(2 * length);
    const swell = `q${length / 2} ${-height} ${length} 0` + `t${length} 0`.repeat(Math.ceil((WIDTH - start) / length));
    return [ink, `M${start} ${top + row * 18}${swell}V${HEIGHT}H${start}z`];
  });
  return [[1, disc(30 + dice(60), top - 22 - dice(20), 14 + dice(10))], ...sea];
}

function peaks(dice) {
  const range = (ink, base, height) => {
    let line = `M-10 ${HEIGHT}V${base}`;
    for (let x = -10; x < WIDTH; x += 40) {
      line += `l${14 + dice(12)} ${-height - dice(20)}L${x + 40} ${base - dice(8)}`;
    }
    return [ink, `${line}V${HEIGHT}z`];
  };
  return [[3, disc(25 + dice(70), 34 + dice(20), 11 + dice(8))], range(1, 112, 30), range(2, 140, 26), range(0, 168, 22)];
}

function rings(dice) {
  const [x, y] = [60, 70 + dice(40)];
  const step = 9 + dice(5);
  const circles = (from) => Array.from({ length: 6 }, (_, ring) => disc(x, y, step * (ring + from))).join("");
  return [[2, circles(1.5)], [3, disc(x, y, step * 1.5)], [1, disc(x, y, step * 0.7)], [1, box(0, y + step * 6.5 + 4, WIDTH, HEIGHT)]];
}

function petals(dice) {
  const layers = ["", "", "", ""];
  const size = [20, 30][dice(2)];
  const inks = [1 + dice(3), 1 + dice(3)];
  for (const [x, y] of cells(size)) {
    const [column, row] = [x / size, y / size];
    const rising = (column + row) % 2;
    const [fromX, toX] = rising ? [x + size, x] : [x, x + size];
    const arc = `A${size} ${size} 0 0 1`;
    layers[inks[Math.floor(row / 2) % 2]] += `M${fromX} ${y}${arc} ${toX} ${y + size}${arc} ${fromX} ${y}z`;
  }
  return layers.map((d, ink) => [ink, d]);
}

function arches(dice) {
  const top = 30 + dice(30);
  const inks = dice(2) ? [1, 0, 2, 0, 3] : [2, 3, 1, 0, 3];
  const arch = (half) => `M${60 - half} ${HEIGHT}V${top + 52}a${half} ${half} 0 0 1 ${2 * half} 0V${HEIGHT}z`;
  return [...inks.map((ink, ring) => [ink, arch(50 - 9 * ring)]), [1, disc(60, top + 60 + dice(30), 7)]];
}

function bars(dice) {
  const layers = ["", "", "", ""];
  for (let x = 12; x < WIDTH - 12; x += 16) {
    const height = 30 + dice(100);
    const ink = 1 + dice(3);
    layers[ink] += box(x, HEIGHT - height, 12, height);
    layers[1 + (ink % 3)] += disc(x + 6, HEIGHT - height - 10, 6);
  }
  return layers.map((d, ink) => [ink, d]);
}

// Draws a cross-stitch pattern with left-right symmetry.
function stitches(dice) {
  const layers = ["", "", "", ""];
  const stitch = (x, y) => `M${x + 5} ${y + 0.5}l4.5 4.5l-4.5 4.5l-4.5 -4.5z`;
  for (const [x, y] of cells(10)) {
    if (x < WIDTH / 2 && x > 0 && y > 0 && y < HEIGHT - 10 && dice(5) > 1) {
      layers[1 + (Math.floor(y / 30) + dice(2)) % 3] += stitch(x, y) + stitch(WIDTH - 10 - x, y);
    }
  }
  return layers.map((d, ink) => [ink, d]);
}

function* cells(size) {
  for (let y = 0; y < HEIGHT; y += size) {
    for (let x = 0; x < WIDTH; x += size) {
      yield [x, y];
    }
  }
}

function disc(x, y, radius) {
  return `M${x - radius} ${y}a${radius} ${radius} 0 1 0 ${2 * radius} 0a${radius} ${radius} 0 1 0 ${-2 * radius} 0z`;
}

function box(x, y, width, height) {
  return `M${x} ${y}h${width}v${height}h${-width}z`;
}

// Returns a function that yields pseudo-random integers below a limit. It is a linear congruential generator seeded
// with the title's FNV-1a hash, so a title always gets the same cover.
function diceOf(title) {
  let state = 2_166_136_261;
  for (const character of title) {
    state = Math.imul(state ^ character.codePointAt(0), 16_777_619);
  }
  return (limit) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((state / 2 ** 32) * limit);
  };
}

function element(name, attributes) {
  const created = document.createElementNS(SVG, name);
  for (const [attribute, value] of Object.entries(attributes)) {
    created.setAttribute(attribute, value);
  }
  return created;
}
