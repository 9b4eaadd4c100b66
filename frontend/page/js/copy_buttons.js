// Adds a button to each bank detail that a customer must enter exactly. `data-copy` holds the text to copy.

import { _ } from "./i18n.js";
import { button, element, write } from "./messages.js";

const status = element("p", "visually-hidden");
status.setAttribute("role", "status");
document.querySelector("main").append(status);
// Each button, with the name of the detail that it copies.
const buttons = new Map();

for (const detail of document.querySelectorAll("dd[data-copy]")) {
  const name = detail.previousElementSibling.textContent;
  const copyButton = button(_("Copy"), async () => {
    if (await copy(detail)) {
      buttons.forEach((itsName, each) => label(each, itsName, each === copyButton));
      write(status, _("Copied: %(name)s", { name }));
    }
  });
  label(copyButton, name, false);
  buttons.set(copyButton, name);
  detail.append(copyButton);
}

// A button's accessible name contains its visible text, so that a customer can address it by voice.
function label(copyButton, name, isCopied) {
  write(copyButton, isCopied ? _("Copied") : _("Copy"));
  copyButton.setAttribute("aria-label", isCopied ? _("Copied: %(name)s", { name }) : _("Copy %(name)s", { name }));
}

// Resolves with true if the text is on the clipboard.
async function copy(detail) {
  try {
    await navigator.clipboard.writeText(detail.dataset.copy);
    return true;
  } catch {
    return copySelection(detail);
  }
}

// The Clipboard API needs HTTPS. If this older command fails too, the customer can copy the selection.
function copySelection(detail) {
  getSelection().setBaseAndExtent(detail, 0, detail, 1);
  detail.oncopy = (event) => {
    event.clipboardData.setData("text/plain", detail.dataset.copy);
    event.preventDefault();
  };
  const isCopied = document.execCommand("copy");
  detail.oncopy = null;
  return isCopied;
}
