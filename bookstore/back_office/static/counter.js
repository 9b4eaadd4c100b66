// A scanner does not wait for a page to load. Scans are therefore queued and sent in order, while the field stays ready.

const TIMEOUT_MS = 60_000;
const form = document.getElementById("scan");
const { code, copies } = form.elements;
const missed = document.getElementById("missed");
const missedCodes = [];
let queue = Promise.resolve();
let waiting = 0;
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

// Returns "counted", "question" or "failed".
async function post(fields) {
  try {
    const response = await fetch(form.action, { method: "POST", body: fields, signal: AbortSignal.timeout(TIMEOUT_MS) });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const outcome = page.getElementById("outcome");
    if (!outcome) throw new Error("the response is not the counter page");
    show(page.querySelectorAll("main > .banner:not(#missed)"), outcome);
    if (!response.ok) return "failed";
    history.replaceState(null, "", response.url);
    return outcome.querySelector("#question") ? "question" : "counted";
  } catch {
    const banner = Object.assign(document.createElement("p"), { className: "banner bad", role: "alert" });
    banner.textContent = "The scan was not confirmed. Try again: it will not count twice. If that fails too, reload the page.";
    show([banner]);
    return "failed";
  }
}

async function send(fields, repeated) {
  if (unsettled && unsettled !== repeated) {
    // This scan replaces the message about the last one, which a person who is scanning may not have seen.
    missedCodes.push(unsettled.code);
    missed.textContent = `Check these earlier scans, which were not confirmed: ${missedCodes.join(", ")}`;
    missed.hidden = false;
  }
  unsettled = null;
  fields.set("form_token", repeated?.token ?? newToken());
  const result = await post(fields);
  if (result === "counted") return;
  unsettled = { code: fields.get("code"), token: result === "failed" ? fields.get("form_token") : null };
  if (result === "failed" && waiting === 1 && !code.value) {
    [code.value, copies.value] = [fields.get("code"), fields.get("copies")];
    code.select();
  }
}

form.addEventListener("submit", (event) => {
  event.preventDefault();
  const fields = new URLSearchParams(new FormData(form));
  // A scan that was made before the failure was shown is another copy, not a repeat.
  const repeated = waiting === 0 && unsettled?.code === code.value ? unsettled : null;
  [code.value, copies.value] = ["", "1"];
  code.focus();
  waiting += 1;
  queue = queue.then(() => send(fields, repeated)).then(() => (waiting -= 1));
});

// A scanner types wherever the focus is, and its Enter must not press a button such as Undo.
document.addEventListener("keydown", (event) => {
  const isText = /^\S$/u.test(event.key) && !event.ctrlKey && !event.metaKey && !event.altKey;
  if (isText && event.target !== copies) code.focus();
});
