// Searches while the customer types. Without this script, the form opens the same list as a new page.

const PAUSE_MS = 200;

export function searchWhileTyping(catalogue) {
  const input = document.getElementById("search");
  let timer;
  // While the customer keeps typing, the search updates one history entry instead of adding an entry per word.
  let isTyping = false;
  const search = () => {
    const text = input.value.trim();
    catalogue.open(text ? `/?${new URLSearchParams({ q: text })}` : "/", { replace: isTyping, isSearch: true });
    isTyping = document.activeElement === input;
  };
  const stopTyping = () => {
    clearTimeout(timer);
    isTyping = false;
  };

  input.setAttribute("aria-controls", "results");
  input.addEventListener("input", () => {
    clearTimeout(timer);
    catalogue.cancel();
    timer = setTimeout(search, PAUSE_MS);
  });
  input.addEventListener("blur", () => (isTyping = false));
  input.addEventListener("keydown", (event) => {
    if (event.key === "ArrowDown" && !event.isComposing) {
      event.preventDefault();
      document.querySelector("#results .book h3 a")?.focus();
    }
  });
  input.form.addEventListener("submit", (event) => {
    event.preventDefault();
    search();
    stopTyping();
    // An on-screen keyboard would hide the results.
    if (matchMedia("(pointer: coarse)").matches) {
      input.blur();
    }
  });
  catalogue.addEventListener("leave", stopTyping);
  // The customer may have started typing before this script was loaded.
  if (input.value !== input.defaultValue && document.activeElement === input) {
    search();
  }
}
