// Follows each participant's part in two-phase commit (utils/two_phase_commit/participant.py) through its messages. A
// participant responds only when its state is durable, so a response proves that state. This module does not touch the DOM.

const SETTLED_KEPT = 10;
const AFTER_VOTE = { commit: "prepared", abort: "aborted", busy: "busy" };

export const isOpen = ({ phase }) => phase === "working" || phase === "prepared";
const compareAttempts = (a, b) => a.epoch - b.epoch || a.attempt - b.attempt;

/**
 * Returns the frame's `standings` after `event`, newest order first. A standing has the fields of a Prepare, and:
 * - `phase`: "working", "prepared", "busy", "refused", "committed" or "aborted";
 * - `coordinator`: the Prepare's sender, as { name, term }, and `hasAsked`: whether the participant has sent Resolve;
 * - `isHolding`: whether it holds the order's resources, and `commits`: the attempt that it was told to commit.
 */
export function standingsAfter({ standings, nodes }, event) {
  const { participant, order_id } = event.fields ?? {};
  if (!participant || !order_id) return standings;
  const before = standings.find((each) => each.participant === participant && each.order_id === order_id);
  const change = changeOf(before, event, nodes);
  if (!change) return standings;
  if (before) return standings.map((each) => (each === before ? { ...before, ...change } : each));
  let settled = 0;
  return [change, ...standings.filter((each) => isOpen(each) || each.participant !== participant || ++settled <= SETTLED_KEPT)];
}

function changeOf(before, { kind, message, what, fields, peer }, nodes) {
  const name = what ?? `${kind} ${message}`;
  // The model checker reports each state itself, because a participant without one of its rules does not act as below.
  if (name === "standing") return { ...fields, isReported: true };
  if (before?.isReported && name !== "sent Resolve") return null;
  if (before?.phase === "committed") return null;
  const order = before ? compareAttempts(fields, before) : 1;
  if (name === "received Prepare" && order > 0) {
    return { ...fields, phase: "working", hasAsked: false, coordinator: { name: peer, term: nodes[peer]?.term } };
  }
  if (!before || order < 0) return null;
  const settle = (commits) => ({ ...fields, phase: commits ? "committed" : "aborted", isHolding: false });
  switch (name) {
    case "sent Vote":
      // What made the participant refuse this Prepare is older than the standing.
      if (before.phase === "working" && !(fields.vote in AFTER_VOTE)) return fields.vote === "refused" ? { phase: "refused" } : settle(true);
      return before.phase !== "aborted" && fields.vote in AFTER_VOTE && { phase: AFTER_VOTE[fields.vote], isHolding: fields.vote === "commit" };
    case "sent Resolve": return { hasAsked: true };
    case "received Decide": return fields.commit && { commits: fields };
    case "sent Acknowledgement": return fields.done && settle(before.commits && compareAttempts(before.commits, fields) === 0);
    case "resolved": return settle(fields.commit);
    default: return null;
  }
}

/** Returns the phase to show. A prepared participant is "in doubt" once it has asked, or has lost its coordinator. */
export function phaseOf({ phase, coordinator, hasAsked }, { nodes }) {
  const node = nodes[coordinator?.name];
  const isLost = node && (!["up", "slow"].includes(node.condition) || node.role !== "leader" || node.term !== coordinator.term);
  return phase === "prepared" && (hasAsked || isLost) ? "in doubt" : phase;
}

/** Returns a participant's standings: first those for which it holds something or is working, then the latest. */
export const standingsOf = (participant, frame) => frame.standings.filter((each) => each.participant === participant).sort((a, b) => isOpen(b) - isOpen(a));
