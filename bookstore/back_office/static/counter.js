// A scanner does not wait for a page to load. Scans and buttons are therefore queued and sent in order, while the field
// stays ready. The page is never left in between, because that would drop the queue.

import { timeout } from "./timeout.js";

const TIMEOUT_MS = 60_000;
const BANNERS = "main > .banner:not(#missed, .kept)";
const form = document.getElementById("scan");
const { code, copies, mode } = form.elements;
const missed = document.getElementById("missed");
const missedCodes = [];
const pressed = new Set();
let queue = Promise.resolve();
let waiting = 0;
// The last scan, if it was not counted. Repeating it reuses its token, because its response may only have been lost.
let unsettled = null;

function newToken() {
  return Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

function enqueue(task) {
  waiting += 1;
  form.setAttribute("aria-busy", "true");
  queue = queue.then(task).then(() => {
    waiting -= 1;
    form.setAttribute("aria-busy", String(waiting > 0));
  });
}

function show(banners, outcome) {
  for (const old of document.querySelectorAll(`${BANNERS}, #scan .error`)) old.remove();
  for (const field of [code, copies]) {
    field.removeAttribute("aria-invalid");
    field.removeAttribute("aria-describedby");
  }
  missed.before(...banners);
  if (!outcome) return;
  const [old, focused] = [document.getElementById("outcome"), document.activeElement];
  const [typed, received] = [old, outcome].map((part) => part.querySelector("#received"));
  old.replaceWith(outcome);
  if (typed && received) received.value = typed.value;
  if (!focused.isConnected) (document.getElementById(focused.id) ?? code).focus();
}

// Returns "done", "question" or "failed". Without fields, it only loads the page.
async function request(url, fields, what) {
  let message = `${what} was not confirmed. Try again: it will not count twice. If that fails too, reload the page.`;
  try {
    const response = await fetch(url, { method: fields ? "POST" : "GET", body: fields, signal: timeout(TIMEOUT_MS) });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const outcome = page.getElementById("outcome");
    if (outcome) {
      show(page.querySelectorAll(BANNERS), outcome);
      if (!response.ok) return "failed";
      history.replaceState(null, "", response.url);
      return outcome.dataset.sought ? "question" : "done";
    }
    const reason = response.status === 503 && page.querySelector("main [role=alert]")?.textContent;
    if (reason) message = `${what} was not confirmed. ${reason}`;
  } catch {
    // The network failed, which the message already covers.
  }
  const banner = Object.assign(document.createElement("p"), { className: "banner bad", textContent: message });
  banner.setAttribute("role", "alert");
  show([banner]);
  return "failed";
}

// The next response replaces the message about the last scan, which a person who is scanning may not have seen.
function reportUnsettled() {
  if (!unsettled || unsettled.isReported) return;
  unsettled.isReported = true;
  missedCodes.push(unsettled.code);
  missed.textContent = `Check these earlier scans, which were not confirmed: ${missedCodes.join(", ")}`;
  missed.hidden = false;
}

async function sendScan(fields, repeated) {
  if (unsettled !== repeated) reportUnsettled();
  unsettled = null;
  fields.set("form_token", repeated?.token ?? newToken());
  const result = await request(form.action, fields, "The scan");
  if (result === "done") return;
  unsettled = { code: fields.get("code"), mode: fields.get("mode"), token: result === "failed" ? fields.get("form_token") : null };
  if (result === "failed" && waiting === 1 && !code.value) {
    [code.value, copies.value] = [fields.get("code"), fields.get("copies")];
    code.select();
  }
}

// `answered` is the scan whose question the button answers.
async function sendButton(url, fields, answered) {
  if (unsettled !== answered) reportUnsettled();
  const isSale = fields.has("total");
  const result = await request(url, fields, isSale ? "The sale" : "The change");
  // After a sale, the same code is the next customer's copy, and not a repeat.
  if (result !== "failed" && (unsettled === answered || isSale)) unsettled = null;
  // A request that is already waiting must not wipe out a refusal, or the amount to pay back.
  if (result === "failed" || (fields.has("line") && waiting > 1)) {
    for (const banner of document.querySelectorAll(BANNERS)) banner.classList.toggle("kept", banner.matches(".bad, .good"));
  }
}

form.addEventListener("submit", (event) => {
  event.preventDefault();
  const fields = new URLSearchParams(new FormData(form));
  // A scan that was made before the failure was shown is another copy, not a repeat.
  const repeated = waiting === 0 && unsettled?.code === code.value && unsettled.mode === mode.value ? unsettled : null;
  [code.value, copies.value] = ["", "1"];
  code.focus();
  enqueue(() => sendScan(fields, repeated));
});

form.addEventListener("change", ({ target }) => {
  if (target.name === "mode") enqueue(() => request(`${form.action}?mode=${target.value}`, null, "The change of mode"));
});

// On the window, this runs after the confirmation in office.js.
window.addEventListener("submit", (event) => {
  const { target, submitter } = event;
  if (event.defaultPrevented || !target.closest("#outcome")) return;
  event.preventDefault();
  if (pressed.has(submitter)) return;
  pressed.add(submitter);
  const fields = new URLSearchParams(new FormData(target));
  if (submitter.name) fields.append(submitter.name, submitter.value);
  const answered = target.closest("#question, .sale") ? unsettled : null;
  if (!submitter.id) code.focus();
  // Only the messages that were in view at the press have been seen.
  for (const old of document.querySelectorAll(".kept")) old.remove();
  enqueue(() => sendButton(target.action, fields, answered).then(() => pressed.delete(submitter)));
});

// A scanner types wherever the focus is, and its Enter must not press a button such as Cash or Undo.
document.addEventListener("keydown", (event) => {
  const field = event.target;
  if (field !== copies && field.id !== "received") {
    if (/^\S$/u.test(event.key) && !event.ctrlKey && !event.metaKey && !event.altKey) code.focus();
    return;
  }
  // In a field for a number, an ISBN or a code that starts with a letter is a scan. What came before it stays.
  const scanned = event.key === "Enter" && /^([\d.,]*?)(97[89]\d{10}[\d ]*|\p{L}.*)$/u.exec(field.value);
  if (!scanned) return;
  event.preventDefault();
  event.stopPropagation();
  [field.value, code.value] = [scanned[1] || (field === copies ? "1" : ""), scanned[2]];
  form.querySelector("button").click();
}, { capture: true });

window.addEventListener("beforeunload", (event) => {
  if (waiting) event.preventDefault();
});
