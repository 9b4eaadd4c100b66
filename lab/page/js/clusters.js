// Shows each node of the three clusters with its role, term, vote and log.

import { announce, byId, make, setRows, setText } from "./page.js";
import { processButton } from "./processes.js";

const TITLES = {
  order_queue: ["Queue", "stores the orders"],
  order_executor: ["Executors", "coordinate each order's commit"],
  db_node: ["Database", "holds the inventory"],
};
const ROLES = { leader: "leader", follower: "follower", candidate: "candidate", "pre-candidate": "pre-candidate" };
const ENTRIES = 10;
const nodes = {};
const leaders = {};
let clusters = {};

export function showClusters(value) {
  if (Object.keys(clusters).length) return;
  clusters = value;
  for (const [cluster, names] of Object.entries(clusters)) {
    const [title, purpose] = TITLES[cluster];
    byId("clusters").append(
      make("section", { class: "panel", id: cluster, "aria-labelledby": `${cluster}-heading` },
        make("h2", { id: `${cluster}-heading` }, title, make("small", {}, purpose)),
        make("div", { class: "nodes" }, ...names.map((name) => processButton(name))),
        make("table", { class: "logs" },
          make("caption", {}, "The last entries of each log, with their terms"),
          make("tbody", {}, ...names.map(logRow))),
        make("table", { class: "elections" },
          make("caption", {}, "Who voted for whom, in the last terms"),
          make("thead", {}, make("tr", {}, ...["term", ...names.map((name) => name.at(-1)), "result"].map((text) => make("th", { scope: "col" }, text)))),
          make("tbody", { id: `${cluster}-elections` })),
        make("h3", {}, "What happened"),
        make("ol", { class: "news", id: `${cluster}-news`, tabindex: 0, "aria-label": `What happened: ${title}` })),
    );
  }
}

const logRow = (name) =>
  make("tr", { id: `${name}-log` },
    make("th", { scope: "row" }, name.at(-1)),
    ...Array.from({ length: ENTRIES }, () => make("td")),
    make("td", { class: "lag" }));

export function showNode(node, name) {
  nodes[name] = node;
  const cluster = Object.keys(clusters).find((each) => clusters[each].includes(name));
  const button = byId(name);
  button.dataset.role = node.silent_since_ms ? "silent" : node.role;
  button.dataset.colour = node.term % 6;
  setText(button.querySelector(".disc"), node.silent_since_ms ? "?" : String(node.term));
  setText(button.querySelector(".role"), roleOf(node));
  setText(button.querySelector(".vote"), node.voted_for ? `voted for ${node.voted_for === name ? "itself" : node.voted_for.at(-1)}` : "");
  showLogs(cluster);
  if (node.role === "leader" && !node.silent_since_ms && (leaders[cluster]?.term ?? 0) < node.term) {
    if (leaders[cluster]) announce(`${name} leads in term ${node.term}.`);
    leaders[cluster] = { name, term: node.term };
  }
}

const roleOf = (node) =>
  node.silent_since_ms ? `silent for ${Math.max(0, Math.round((Date.now() - node.silent_since_ms) / 1000))} s` : ROLES[node.role];

setInterval(() => {
  for (const [name, node] of Object.entries(nodes)) if (node.silent_since_ms) setText(byId(name).querySelector(".role"), roleOf(node));
}, 500);

function showLogs(cluster) {
  const names = clusters[cluster].filter((name) => nodes[name]);
  const newest = Math.max(...names.map((name) => nodes[name].last_index));
  const leader = names.map((name) => nodes[name]).filter((node) => node.role === "leader" && !node.silent_since_ms).sort((a, b) => b.term - a.term)[0];
  for (const name of names) {
    const node = nodes[name];
    const cells = byId(`${name}-log`).children;
    for (let place = 0; place < ENTRIES; place += 1) {
      const index = newest - ENTRIES + 1 + place;
      const term = node.latest_terms[node.latest_terms.length - 1 - (node.last_index - index)];
      const cell = cells[place + 1];
      const isThere = index <= node.last_index && term !== undefined;
      setText(cell, isThere ? String(term) : "");
      cell.className = !isThere ? "" : index <= node.commit_index ? "committed" : "uncommitted";
      cell.dataset.colour = isThere ? term % 6 : "";
    }
    const has = leader?.match_index[name] ?? node.last_index;
    const behind = Math.max(0, (leader?.last_index ?? newest) - has);
    setText(cells[ENTRIES + 1], node.silent_since_ms ? "no response" : behind ? `${behind.toLocaleString("en")} behind` : "up to date");
  }
}

/** Shows each node's vote in each recent term. */
export function showElections(elections, cluster) {
  const names = clusters[cluster];
  setRows(byId(`${cluster}-elections`), elections.toReversed(), (election) => election.term,
    () => make("tr", {}, make("th", { scope: "row" }, make("span", { class: "term" })), ...names.map(() => make("td")), make("td")),
    (row, { term, votes, leader }) => {
      row.firstChild.firstChild.dataset.colour = term % 6;
      setText(row.firstChild.firstChild, String(term));
      names.forEach((name, place) => {
        const cell = row.children[place + 1];
        setText(cell, !votes[name] ? "no vote" : votes[name] === name ? "itself" : `→ ${votes[name].at(-1)}`);
        cell.className = name === leader ? "won" : votes[name] ? "" : "hint";
      });
      const count = Object.values(votes).filter((name) => name === leader).length;
      setText(row.lastChild, leader ? `${leader.at(-1)} leads with ${count} of ${names.length}` : "no leader known");
    });
}

export function showNews(news, cluster) {
  const list = byId(`${cluster}-news`);
  setRows(list, news.toReversed(), (item) => `${item.at_ms} ${item.node} ${item.text}`, () => make("li"), (row, item) => {
    const at = new Date(item.at_ms);
    const time = `${at.toLocaleTimeString("en-GB")}.${String(at.getMilliseconds()).padStart(3, "0")}`;
    setText(row, `${time} ${item.node} ${item.text} (term ${item.term})`);
  });
}
