// Shows the server's rejection reasons next to the form fields. A reason names its field by a JSON pointer (RFC 6901).

import { $, element } from "./messages.js";

// The errors on the page. Each has a function that reads the entries it is about, and what they were when it was shown.
const shown = new Set();

export function clearErrors() {
  shown.forEach(({ hide }) => hide());
  shown.clear();
}

// Shows a reason at its field until the customer corrects it, and then calls `onCorrected`. Returns the field, or null if
// the page has none.
export function showError({ message, field }, onCorrected = () => {}) {
  const input = inputAt(field);
  const watch = (read, hide) => shown.add({ read, refused: read(), hide, onCorrected });
  if (input) {
    mark(input, message);
    // The error of a group of radio buttons is at its first button.
    const [scope, error] = [input.closest(".choices") ?? input.parentElement, errorOf(input)];
    watch(() => entriesIn(scope) + contextOf(input), () => clear(input, error));
  } else if (field === "/items") {
    showText($("items-error"), message);
    watch(() => entriesIn($("basket")), () => showText($("items-error"), ""));
  }
  return input;
}

// An edit can also correct other fields: collection, for example, needs no address. The form and the basket have
// handled an event by the time it reaches the document.
for (const type of ["input", "change", "click"]) {
  document.addEventListener(type, () => {
    for (const error of shown) {
      if (error.read() !== error.refused) {
        shown.delete(error);
        error.hide();
        error.onCorrected();
      }
    }
  });
}

// Returns "" if the form no longer asks for the fields.
function entriesIn(scope) {
  const isAsked = scope.isConnected && !scope.closest("[hidden], [data-unneeded]");
  return isAsked ? JSON.stringify(Array.from(scope.querySelectorAll("input, select"), ({ value, checked }) => [value, checked])) : "";
}

// A postal code may be wrong only for its country, and the billing country only as the parcel's destination.
function contextOf({ id, value }) {
  if (value && id.endsWith("zip")) {
    return $(id.replace("zip", "country"))?.value;
  }
  return value && id === "country" ? $("ship-elsewhere").checked : "";
}

// A pointer that matches no input falls back to its parent, such as "/items/0/quantity" to "/items/0".
function inputAt(pointer) {
  for (let path = pointer; path; path = path.slice(0, path.lastIndexOf("/"))) {
    const input = document.querySelector(`[data-pointer="${CSS.escape(path)}"]`);
    if (input && !input.closest("[hidden]")) {
      return input;
    }
  }
  return null;
}

function mark(input, message) {
  const error = errorOf(input);
  const known = input.hasAttribute("aria-invalid") ? `${error.textContent} ` : "";
  showText(error, known + message);
  input.setAttribute("aria-invalid", "true");
  input.setAttribute("aria-describedby", error.id);
}

function clear(input, error) {
  showText(error, "");
  input.removeAttribute("aria-invalid");
  input.removeAttribute("aria-describedby");
}

function errorOf(input) {
  const id = `${input.id || input.name}-error`;
  const parent = input.closest(".field, .choices") ?? $("checkout-form");
  return $(id) ?? parent.appendChild(Object.assign(element("p", "field-error"), { id }));
}

function showText(error, text) {
  error.textContent = text;
  error.hidden = !text;
}
