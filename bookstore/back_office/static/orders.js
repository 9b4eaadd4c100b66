// Enhancements for the order pages.

const printButton = document.getElementById("print");
if (printButton) {
  printButton.hidden = false;
  printButton.addEventListener("click", () => window.print());
}

const selectAll = document.getElementById("select-all");
if (selectAll) {
  const boxes = () => [...selectAll.form.querySelectorAll("[name=order]")];
  const update = () => {
    selectAll.form.querySelector("button").disabled = !boxes().some((box) => box.checked);
    selectAll.textContent = boxes().every((box) => box.checked) ? "Select none" : "Select all";
  };
  selectAll.hidden = false;
  selectAll.addEventListener("click", () => {
    const checked = !boxes().every((box) => box.checked);
    for (const box of boxes()) box.checked = checked;
    update();
  });
  selectAll.form.addEventListener("change", update);
  window.addEventListener("pageshow", update);
}

// Somebody who enters copies or an amount wants a partial refund.
document.getElementById("part")?.addEventListener("input", () => {
  document.querySelector("[name=extent][value=part]").checked = true;
});

// On a phone, the views scroll sideways, and the current one may be out of sight.
const view = document.querySelector(".tabs [aria-current]");
if (view) view.parentElement.scrollLeft = view.offsetLeft - (innerWidth - view.offsetWidth) / 2;
