// Continues a search through older orders until the page is full. One request decrypts only a few thousand addresses.

const progress = document.getElementById("search-progress");
const stopButton = document.getElementById("stop-search");

const positionOf = (row) => Number(row.querySelector("[data-position]").dataset.position);
const rowsOf = (page) => [...page.querySelectorAll("#selection tbody tr")];

async function fetchPage(url, signal) {
  const response = await fetch(url, { redirect: "error", signal });
  if (!response.ok) throw new Error(`status ${response.status}`);
  return new DOMParser().parseFromString(await response.text(), "text/html");
}

// Titles and numbers are searched in all orders, so an older page can repeat an order or belong above it.
function addRows(page) {
  const form = document.getElementById("selection");
  const linkOf = (row) => row.querySelector("a").getAttribute("href");
  for (const row of rowsOf(page)) {
    const shown = rowsOf(document);
    if (shown.some((other) => linkOf(other) === linkOf(row))) continue;
    const older = shown.find((other) => positionOf(other) < positionOf(row));
    form.querySelector("tbody").insertBefore(row, older ?? null);
    form.hidden = false;
  }
  form.querySelector(".bulk").hidden = !form.querySelector("[name=order]");
  form.dispatchEvent(new Event("change"));
}

function finish(page) {
  document.getElementById("partial-search").hidden = true;
  document.getElementById("nothing-found").hidden = rowsOf(document).length > 0;
  if (page.querySelector("[rel=next]")) document.getElementById("pages").replaceWith(page.getElementById("pages"));
}

async function search(signal) {
  const link = document.getElementById("search-older");
  const isSearched = (row) => positionOf(row) >= progress.max - progress.value;
  while (rowsOf(document).filter(isSearched).length < Number(progress.dataset.pageSize)) {
    const page = await fetchPage(link.href, signal);
    addRows(page);
    if (!page.getElementById("partial-search")) return finish(page);
    link.href = page.getElementById("search-older").getAttribute("href");
    document.getElementById("searched-to").replaceWith(page.getElementById("searched-to"));
    progress.value = progress.max - page.getElementById("search-progress").max;
  }
}

function showRunning(isRunning) {
  progress.hidden = !isRunning;
  stopButton.hidden = !isRunning;
  document.getElementById("search-older").hidden = isRunning;
}

if (progress) {
  const stopper = new AbortController();
  stopButton.addEventListener("click", () => stopper.abort());
  showRunning(true);
  search(stopper.signal)
    .catch(() => {
      document.getElementById("search-failed").hidden = stopper.signal.aborted;
    })
    .finally(() => showRunning(false));
}
