// Enhancements for every page. The pages also work without them.

document.addEventListener("submit", (event) => {
  const question = event.submitter?.dataset.confirm ?? event.target.dataset.confirm;
  if (question && !window.confirm(question)) event.preventDefault();
});

// After an error, the first field to correct gets the focus, even if it is inside a closed section.
const invalid = document.querySelector("[aria-invalid=true]");
for (let part = invalid; part; part = part.parentElement) {
  if (part instanceof HTMLDetailsElement) part.open = true;
}
invalid?.focus();
