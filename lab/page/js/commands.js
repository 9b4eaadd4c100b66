// In containers, a fault's button shows the command that causes the fault, and the one that undoes it.

import { announce, byId, make, setText, showProblem } from "./page.js";

const FAULTS = {
  down: ["Keep it down", "It is killed, and stays down until you start it."],
  pause: ["Pause it", "It keeps its memory and connections, and does nothing."],
};
// The commands by process and fault, and the fault that was last chosen for each process.
let commands = {};
const chosen = {};

export function setCommands(value) {
  commands = value;
}

/** Shows a process's faults in its dialog. The chosen one stays open, because its second command is needed later. */
export function showCommandsOf(process) {
  byId("by-command").hidden = !commands[process];
  byId("command-faults").replaceChildren(...Object.keys(commands[process] ?? {}).map((kind) => faultRow(process, kind)));
  showChosen(process);
}

function faultRow(process, kind) {
  const [name, effect] = FAULTS[kind];
  const click = () => {
    chosen[process] = kind;
    showChosen(process);
  };
  return make("li", {},
    make("button", { type: "button", value: kind, "aria-describedby": `command-${kind}`, click }, name),
    make("span", { id: `command-${kind}` }, effect));
}

function showChosen(process) {
  for (const button of byId("command-faults").querySelectorAll("button")) button.setAttribute("aria-pressed", button.value === chosen[process]);
  const fault = commands[process]?.[chosen[process]];
  byId("commands").hidden = !fault;
  if (!fault) return;
  setText(byId("command-begin"), fault.begin);
  setText(byId("command-end"), fault.end);
}

/** Closes the dialog, so that the clusters are in view when the command runs. */
async function copy(command) {
  try {
    await navigator.clipboard.writeText(command);
    showProblem("");
    announce(`Copied ${command}`);
  } catch {
    showProblem(`The browser did not allow copying. The command is: ${command}`);
  }
  byId("process").close();
}

for (const id of ["command-begin", "command-end"]) byId(`${id}-copy`).addEventListener("click", () => copy(byId(id).textContent));
