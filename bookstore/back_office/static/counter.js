// A scanner does not wait for a page to load. Scans are therefore queued and sent in order, while the field stays ready.

const TIMEOUT_MS = 60_000;
const form = document.getElementById("scan");
const { code, copies } = form.elements;
const missed = document.getElementById("missed");
const missedCodes = [];
let queue = Promise.resolve();
// The last scan, if it was not counted. Repeating it reuses its token, because its response may only have been lost.
let unsettled = null;

function newToken() {
  return Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

function show(banners, outcome) {
  for (const old of document.querySelectorAll("main > .banner:not(#missed), #scan .error")) old.remove();
  for (const field of [code, copies]) {
    field.removeAttribute("aria-invalid");
    field.removeAttribute("aria-describedby");
  }
  missed.before(...banners);
  if (outcome) document.getElementById("outcome").replaceWith(outcome);
}

async function send(fields) {
  const scan = { code: fields.get("code"), token: newToken() };
  if (unsettled?.code === scan.code) scan.token = unsettled.token;
  else if (unsettled) {
    // The next scan replaces the message about this one, which a person who is scanning may not have seen.
    missedCodes.push(unsettled.code);
    missed.textContent = `Check these earlier scans, which were not confirmed: ${missedCodes.join(", ")}`;
    missed.hidden = false;
  }
  fields.set("form_token", scan.token);
  unsettled = scan;
  try {
    const response = await fetch(form.action, { method: "POST", body: fields, signal: AbortSignal.timeout(TIMEOUT_MS) });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const outcome = page.getElementById("outcome");
    if (!outcome) throw new Error("the response is not the counter page");
    if (outcome.querySelector("#question")) scan.token = newToken();
    else if (response.ok) unsettled = null;
    show(page.querySelectorAll("main > .banner:not(#missed)"), outcome);
    if (response.ok) history.replaceState(null, "", response.url);
  } catch {
    const banner = Object.assign(document.createElement("p"), { className: "banner bad", role: "alert" });
    banner.textContent = `The scan ${scan.code} was not confirmed. Scan it again: it will not count twice. If that fails too, reload the page.`;
    show([banner]);
  }
}

form.addEventListener("submit", (event) => {
  event.preventDefault();
  const fields = new URLSearchParams(new FormData(form));
  code.value = "";
  copies.value = "1";
  code.focus();
  queue = queue.then(() => send(fields));
});

// A scanner types wherever the focus is, and its Enter must not press a button such as Undo.
document.addEventListener("keydown", (event) => {
  const isText = /^\S$/u.test(event.key) && !event.ctrlKey && !event.metaKey && !event.altKey;
  if (isText && event.target !== copies) code.focus();
});

// After an error the field still holds its code, which the next scan must replace.
code.select();
