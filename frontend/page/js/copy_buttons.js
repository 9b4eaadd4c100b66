// Adds a button to each bank detail that a customer must enter exactly. `data-copy` holds the text to copy.

import { _ } from "./i18n.js";
import { button, element, write } from "./messages.js";

const status = element("p", "visually-hidden");
status.setAttribute("role", "status");
document.querySelector("main").append(status);

for (const detail of document.querySelectorAll("dd[data-copy]")) {
  const name = detail.previousElementSibling.textContent;
  const copyButton = button(_("Copy"), async () => {
    if (await copy(detail)) {
      document.querySelectorAll("[data-copy] button").forEach((each) => write(each, each === copyButton ? _("Copied") : _("Copy")));
      write(status, _("Copied: %(name)s", { name }));
    }
  });
  copyButton.setAttribute("aria-label", _("Copy %(name)s", { name }));
  detail.append(copyButton);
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
