// Follows each participant's part in two-phase commit (utils/two_phase_commit/participant.py) through its messages. A
// participant responds only when its state is durable, so a response proves that state. This module does not touch the DOM.

const SETTLED_KEPT = 10;
const AFTER_VOTE = { commit: "prepared", abort: "aborted", busy: "busy" };

export const isOpen = ({ phase }) => phase === "working" || phase === "prepared";
const compareAttempts = (a, b) => a.epoch - b.epoch || a.attempt - b.attempt;

/**
 * Returns the frame's `standings` after `event`, newest order first. A standing has the fields of a Prepare, and:
 * - `phase`: "working", "prepared", "busy", "refused", "failed", "committed" or "aborted";
 * - `coordinator`: the Prepare's sender, as { name, term }, and `hasAsked`: whether the participant has sent Resolve;
 * - `isLoaded`: whether the participant had voted before the recording began, so that no `coordinator` is known;
 * - `isHolding`: whether it holds the order's resources;
 * - `isTold`: whether it has received a Decide, and `commits`: the attempt that it was told to commit.
 */
export function standingsAfter({ standings, nodes }, event) {
  if (event.what === "in doubt loaded") return withLoaded(standings, event.fields);
  const { participant, order_id } = event.fields ?? {};
  if (!participant || !order_id) return standings;
  const before = standings.find((each) => each.participant === participant && each.order_id === order_id);
  const change = changeOf(before, event, nodes);
  if (!change) return standings;
  if (before) return standings.map((each) => (each === before ? { ...before, ...change } : each));
  let settled = 0;
  return [change, ...standings.filter((each) => isOpen(each) || each.participant !== participant || ++settled <= SETTLED_KEPT)];
}

/** Adds the listed orders whose messages were not recorded, and removes the loaded ones that are no longer in doubt. */
function withLoaded(standings, { participant, orders }) {
  const isListed = (standing) => orders.some((order) => order.order_id === standing.order_id && compareAttempts(order, standing) === 0);
  const kept = standings.filter((each) => each.participant !== participant || !each.isLoaded || !isOpen(each) || isListed(each));
  const added = orders.filter((order) => !kept.some((each) => each.participant === participant && each.order_id === order.order_id));
  return [...added.map((order) => ({ ...order, participant, phase: "prepared", isHolding: true, isLoaded: true })), ...kept];
}

function changeOf(before, { kind, message, what, fields, peer }, nodes) {
  const name = what ?? `${kind} ${message}`;
  // The model checker reports each state itself, because a participant without one of its rules does not act as below.
  if (name === "standing") return { ...fields, isReported: true };
  if (before?.isReported && name !== "sent Resolve") return null;
  if (before?.phase === "committed") return null;
  const order = before ? compareAttempts(fields, before) : 1;
  if (name === "received Prepare" && order > 0) {
    return { ...fields, phase: "working", hasAsked: false, isLoaded: false, coordinator: { name: peer, term: nodes[peer]?.term } };
  }
  if (!before || order < 0) return null;
  const settle = (commits) => ({ ...fields, phase: commits ? "committed" : "aborted", isHolding: false });
  switch (name) {
    case "sent Vote":
      // What made the participant refuse this Prepare is older than the standing.
      if (before.phase === "working" && !(fields.vote in AFTER_VOTE)) return fields.vote === "refused" ? { phase: "refused" } : settle(true);
      return before.phase !== "aborted" && fields.vote in AFTER_VOTE && { phase: AFTER_VOTE[fields.vote], isHolding: fields.vote === "commit" };
    case "raised": return { phase: "failed" };
    case "sent Resolve": return { hasAsked: true };
    case "received Decide": return { isTold: true, ...fields.commit && { commits: fields } };
    case "sent Acknowledgement":
      // The Decide for a loaded order may be older than the recording. The next list then removes the order.
      if (before.isLoaded && !before.isTold) return null;
      return fields.done && settle(before.commits && compareAttempts(before.commits, fields) === 0);
    case "resolved": return settle(fields.commit);
    default: return null;
  }
}

/** Returns the phase to show. A prepared participant is "in doubt" once it has asked, or has lost its coordinator. */
export function phaseOf({ phase, coordinator, hasAsked, isLoaded, epoch }, { nodes }) {
  const leadsIn = (node, term) => ["up", "slow"].includes(node.condition) && node.role === "leader" && node.term === term;
  const isLost = isLoaded
    ? !Object.entries(nodes).some(([name, node]) => name.startsWith("order_executor") && leadsIn(node, epoch))
    : nodes[coordinator?.name] && !leadsIn(nodes[coordinator.name], coordinator.term);
  return phase === "prepared" && (hasAsked || isLost) ? "in doubt" : phase;
}

/** Returns a participant's standings: first those for which it holds something or is working, then the latest. */
export const standingsOf = (participant, frame) => frame.standings.filter((each) => each.participant === participant).sort((a, b) => isOpen(b) - isOpen(a));
