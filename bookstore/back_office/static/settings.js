// Adds a colour picker to the accent colour. The text field stays, because a picker cannot be empty.

const field = document.querySelector("#accent");
const picker = document.createElement("input");
picker.type = "color";
picker.setAttribute("aria-label", "Pick an accent colour");
const follow = () => {
  if (/^#[0-9a-f]{6}$/i.test(field.value)) picker.value = field.value;
};
field.after(picker);
field.addEventListener("input", follow);
picker.addEventListener("input", () => (field.value = picker.value));
picker.value = "#7a2e3a";
follow();
