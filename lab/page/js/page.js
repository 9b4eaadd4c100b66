// Shared helpers: DOM elements, requests and screen reader announcements.

export const byId = (id) => document.getElementById(id);

/** Makes an element. An attribute that is false or null is left out. */
export function make(tag, attributes = {}, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

/** The same for SVG. */
export function draw(tag, attributes = {}, ...children) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name, value);
    else if (value !== false && value !== null) element.setAttribute(name, value);
  }
  element.append(...children);
  return element;
}

/** Sets a text, and touches nothing if it is there already. */
export function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/** Shows one row for each item. Rows are kept by key, so that the focus stays where it is. */
export function setRows(list, items, keyOf, makeRow, updateRow) {
  const old = new Map([...list.children].map((row) => [row.dataset.key, row]));
  items.forEach((item, place) => {
    const key = String(keyOf(item));
    const row = old.get(key) ?? makeRow(item);
    old.delete(key);
    row.dataset.key = key;
    updateRow(row, item);
    if (list.children[place] !== row) list.insertBefore(row, list.children[place] ?? null);
  });
  for (const row of old.values()) row.remove();
}

/** Asks the lab for something. A refusal is shown on the page. */
export async function ask(path, body) {
  const problem = byId("problem");
  try {
    const answer = await fetch(path, { method: "POST", body: body && JSON.stringify(body) });
    problem.hidden = answer.ok;
    if (!answer.ok) problem.textContent = (await answer.json()).error;
  } catch {
    problem.hidden = false;
    problem.textContent = "The lab does not answer. Open the link that `make up` prints.";
  }
}

/** Tells people who listen to the page. */
export const announce = (sentence) => setText(byId("announcement"), sentence);

export const count = (number, one, many = `${one}s`) => `${number.toLocaleString("en")} ${number === 1 ? one : many}`;
export const seconds = (milliseconds) => `${(milliseconds / 1000).toFixed(1)} s`;
