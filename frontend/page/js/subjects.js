// Orders the catalogue by subject, and picks the subjects that are offered as filters.

const SUBJECTS_SHOWN = 8;
const TITLES_BEFORE_SAMPLERS = 18;

// Puts the placeholder books (Book A and so on, subject "sampler") after the first TITLES_BEFORE_SAMPLERS real titles.
export function arranged(books) {
  const isSampler = (book) => book.subjects.includes("sampler");
  const titles = mixed(books.filter((book) => !isSampler(book)));
  return [...titles.splice(0, TITLES_BEFORE_SAMPLERS), ...books.filter(isSampler), ...titles];
}

// Interleaves the books so that neighbours have different subjects where possible.
function mixed(books) {
  const waiting = [...books];
  const ordered = [];
  while (waiting.length) {
    const other = waiting.findIndex((book) => book.subjects[0] !== ordered.at(-1)?.subjects[0]);
    ordered.push(...waiting.splice(Math.max(other, 0), 1));
  }
  return ordered;
}

// Returns the most common subjects, the most common one first.
export function commonSubjects(books) {
  const counts = new Map();
  for (const subject of books.flatMap((book) => book.subjects)) {
    counts.set(subject, (counts.get(subject) ?? 0) + 1);
  }
  return [...counts.keys()].sort((one, other) => counts.get(other) - counts.get(one)).slice(0, SUBJECTS_SHOWN);
}
