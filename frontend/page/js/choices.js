// Groups of radio buttons whose options come from the shop's settings.

import { element } from "./messages.js";

export function radios(name) {
  return Array.from(document.getElementsByName(name));
}

// Returns "" if nothing is selected.
export function chosen(name) {
  return radios(name).find((radio) => radio.checked)?.value ?? "";
}

// Fills `group` with one radio button for each [value, ...label parts], and keeps the selection if it is still offered.
export function offer(group, name, options) {
  const selected = options.find(([value]) => value === chosen(name)) ?? options[0];
  const labels = options.map(([value, ...parts], position) => {
    const radio = Object.assign(element("input"), { type: "radio", name, value, checked: value === selected[0] });
    if (position === 0) {
      radio.dataset.pointer = group.dataset.field;
    }
    return element("label", "choice", radio, ...parts.flatMap((part) => [" ", part]));
  });
  group.replaceChildren(...labels);
}
