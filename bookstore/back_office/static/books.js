// Links such as "Add another copy" leave a book's page without saving, so the browser asks first.

const form = document.getElementById("book");
// A form that came back with an error still holds what was typed.
let isUnsaved = Boolean(document.getElementById("errors"));
form.addEventListener("input", () => (isUnsaved = true));
form.addEventListener("submit", () => (isUnsaved = false));
window.addEventListener("beforeunload", (event) => {
  if (isUnsaved) event.preventDefault();
});
