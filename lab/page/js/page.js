// Shared helpers: DOM elements, requests and screen reader announcements.

export const byId = (id) => document.getElementById(id);

/** Creates an element. An attribute that is false or null is left out. */
export function make(tag, attributes = {}, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

/** Like `make`, but creates an SVG element. */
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

/** Sets an element's text, without touching the DOM if the text is unchanged. */
export function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/** Sets data attributes, without touching those that are unchanged. */
export function setData(element, data) {
  for (const [name, value] of Object.entries(data)) if (element.dataset[name] !== String(value)) element.dataset[name] = value;
}

/** Shows one row for each item. Rows are reused by key, so that they keep the keyboard focus. */
export function setRows(list, items, keyOf, makeRow, updateRow) {
  const old = new Map([...list.children].map((row) => [row.dataset.key, row]));
  items.forEach((item, place) => {
    const key = String(keyOf(item));
    const row = old.get(key) ?? makeRow(item);
    old.delete(key);
    setData(row, { key });
    updateRow(row, item);
    if (list.children[place] !== row) list.insertBefore(row, list.children[place] ?? null);
  });
  for (const row of old.values()) row.remove();
}

/** Sends a POST request to the lab, and shows any error on the page. */
export async function post(path, body) {
  try {
    // Under the page's own policy, an older browser may send "Origin: null", which the lab refuses.
    const response = await fetch(path, { method: "POST", body: body && JSON.stringify(body), referrerPolicy: "strict-origin" });
    showProblem(response.ok ? "" : (await response.json()).error);
  } catch {
    showProblem("The lab is not responding. Open the link that `make up` or `docker compose up` prints.");
  }
}

/** An empty text hides the previous problem. */
export function showProblem(text) {
  byId("problem").textContent = text;
}

/** Announces a sentence to screen readers. */
export const announce = (sentence) => setText(byId("announcement"), sentence);

export const count = (number, one, many = `${one}s`) => `${number.toLocaleString("en")} ${number === 1 ? one : many}`;
export const seconds = (milliseconds) => `${(milliseconds / 1000).toFixed(1)} s`;
/** An exercise has no clock, so its frames have only their numbers. */
export const momentOf = ({ at_ms, number }) => (at_ms ? clockTime(at_ms) : `event ${number}`);
export const clockTime = (ms) => `${new Date(ms).toTimeString().slice(0, 8)}.${String(Math.floor(ms) % 1000).padStart(3, "0")}`;
