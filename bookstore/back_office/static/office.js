// Enhancements for every page. The pages also work without them.

document.addEventListener("submit", (event) => {
  const question = event.submitter?.dataset.confirm ?? event.target.dataset.confirm;
  if (question && !window.confirm(question)) event.preventDefault();
});

// Where Enter must not send the form, it moves to the next field. It never moves to a button, which the next scan would
// press. It does not leave an empty field, because some scanners send Enter twice.
document.addEventListener("keydown", (event) => {
  const field = event.target;
  if (event.key !== "Enter" || event.isComposing || !field.form?.querySelector(".enter-guard")) return;
  // Not every browser stops at the disabled guard. Some press the next button instead.
  if (field.matches("[type=checkbox], [type=radio]")) event.preventDefault();
  const fields = [...field.form.querySelectorAll("input:enabled:not([type=hidden], [type=checkbox], [type=radio], [type=file])")];
  if (!fields.includes(field)) return;
  event.preventDefault();
  const next = (field.value && fields[fields.indexOf(field) + 1]) || field;
  next.focus();
  next.select();
});

// After an error, the first field to correct gets the focus, even if it is inside a closed section.
const invalid = document.querySelector("[aria-invalid=true]");
for (let part = invalid; part; part = part.parentElement) {
  if (part instanceof HTMLDetailsElement) part.open = true;
}
invalid?.focus();
