// Shows the server's rejection reasons next to the form fields. A reason names its field by a JSON pointer (RFC 6901).

import { $, element } from "./messages.js";

export function clearErrors() {
  document.querySelectorAll("[aria-invalid]").forEach(clear);
  showText($("items-error"), "");
}

// Shows a reason at its field. Returns the field, or null if the page has none.
export function showError({ message, field }) {
  const input = inputAt(field);
  if (input) {
    mark(input, message);
  } else if (field === "/items") {
    showText($("items-error"), message);
  }
  return input;
}

// Clears a field's error as soon as the customer edits the field.
document.addEventListener("input", ({ target }) => {
  // The error of a group of radio buttons is at its first button.
  const input = target.closest?.(".choices")?.querySelector("input") ?? target;
  if (input.hasAttribute?.("aria-invalid")) {
    clear(input);
  }
});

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

function clear(input) {
  showText(errorOf(input), "");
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
