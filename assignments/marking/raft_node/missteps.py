"""Finds the call at which a node went wrong, which is often long before a property breaks.

These checks only explain a run that has failed, and never decide a verdict. They leave out what a safe design may do.
"""

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from assignments.marking.raft_node.cluster import Call
from assignments.marking.raft_node.host import Log, State
from assignments.marking.raft_node.refusals import ELECTION_TIMER
from assignments.marking.raft_node.runs import Run


class WrongCall(NamedTuple):
    """`what` continues a sentence that begins with the node's name."""

    call: Call
    what: str


def first_wrong_call(run: Run) -> WrongCall | None:
    assert run.broken
    calls = run.cluster.calls
    if run.broken.fault.guarantee == ELECTION_TIMER:
        repeat = next(call for call in calls if call.at_ms is not None and call.received)
        return WrongCall(repeat, "postpones its own election, although it refuses the vote")
    for place, call in enumerate(calls):
        wrong = next(_wrong_calls(call, calls[:place]), None)
        if wrong:
            return wrong
        if run.broken.fault.guarantee == "leader election" and _heeds_a_deposed_leader(call):
            return WrongCall(call, "restarts a timer for AppendEntries of an older term")
    return None


def _heeds_a_deposed_leader(call: Call) -> bool:
    """Timers matter only in the calm period."""
    if call.at_ms is None or call.received is None or call.received.id.kind != "AppendEntries":
        return False
    return any(call.effects.timers.values()) and call.received.message.term < call.before.current_term


def _wrong_calls(call: Call, earlier: Sequence[Call]) -> Iterator[WrongCall]:
    if call.method == "__init__":
        return _lost_state(call, earlier)
    return (WrongCall(call, what) for what in _mistakes(call, earlier))


def _mistakes(call: Call, earlier: Sequence[Call]) -> Iterator[str]:
    if call.received:
        yield from _of_a_voter(call)
    if call.received and call.received.id.kind == "AppendEntries":
        yield from _of_a_follower(call, call.received.message)
    for request in _sent(call, "AppendEntries"):
        if _term_at(call.after.log, request.prev_log_index) != request.prev_log_term:
            yield f"sends prev_log_index={request.prev_log_index}, but has no entry of that prev_log_term there"
    if call.after.role == "leader" and call.after != call.before:
        yield from _of_a_leader(call, [*earlier, call])


def _of_a_voter(call: Call) -> Iterator[str]:
    sender, message = call.arguments
    old_vote = call.before.voted_for
    new_vote = call.after.voted_for
    term = call.after.current_term
    is_new_term = term != call.before.current_term
    if old_vote and not new_vote and not is_new_term:
        yield f"forgets its vote of term {term}"
    if is_new_term and call.after.role == "follower" and new_vote == old_vote and old_vote not in (None, sender):
        yield f"keeps the vote of an earlier term in term {term}"
    # A pre-vote does not change `voted_for`.
    is_new_vote = new_vote == sender and (is_new_term or old_vote != sender)
    if not is_new_vote or not any(response.vote_granted for response in _sent(call, "RequestVoteResponse")):
        return
    if message.term < term:
        yield "votes for a candidate of an older term"
    if old_vote and not is_new_term:
        yield f"votes a second time in term {term}"
    if type(message).__name__ == "RequestVote" and _is_ahead_of(message, call.before.log):
        yield "votes for a candidate whose log is less up to date than its own"


def _is_ahead_of(request: Any, log: Log) -> bool:
    return (_term_at(log, len(log)) or 0, len(log)) > (request.last_log_term, request.last_log_index)


def _of_a_follower(call: Call, request: Any) -> Iterator[str]:
    matched = [response.match_index for response in _sent(call, "AppendEntriesResponse") if response.success]
    if not matched:
        return
    if request.term < call.before.current_term:
        yield "accepts AppendEntries of an older term"
    previous = request.prev_log_index
    if matched[0] >= previous and _term_at(call.before.log, previous) != request.prev_log_term:
        yield f"accepts AppendEntries, although it has no entry {previous} of term {request.prev_log_term}"
    yield from _of_a_new_log(call.before.log, call.after.log, request, matched[0])
    # Entries of the leader's own term, and committed ones, match even if this request does not cover them.
    of_this_term = [index for index, (term, _) in enumerate(call.after.log, start=1) if term == request.term]
    known = max(previous + len(request.entries), call.before.commit_index, *of_this_term)
    if call.after.commit_index > known:
        yield f"commits entry {call.after.commit_index}, which this request does not show to match the leader's"
    if matched[0] > known:
        yield f"acknowledges entry {matched[0]}, which this request does not show to match the leader's"


def _of_a_new_log(old: Log, new: Log, request: Any, match_index: int) -> Iterator[str]:
    entries = dict(enumerate(request.entries, start=request.prev_log_index + 1))
    for index, entry in entries.items():
        if index <= match_index and _term_at(new, index) != entry.term:
            yield f"acknowledges entry {index} of term {entry.term}, but does not have it at that index"
    has_conflict = any(_term_at(old, index) not in (None, entry.term) for index, entry in entries.items())
    last_new = request.prev_log_index + len(entries)
    if not has_conflict and len(new) < len(old):
        yield f"deletes entry {len(new) + 1}, which does not conflict with the request"
    if has_conflict and new != old and len(new) > last_new:
        yield "keeps the entries that follow a conflict"
    if len(new) > max(len(old), last_new):
        yield "appends entries that it already has"


def _of_a_leader(call: Call, calls: Sequence[Call]) -> Iterator[str]:
    state = call.after
    term = state.current_term
    logs = {each.node: each.after.log for each in calls}
    voters = {call.node, *_voters(call.node, term, calls)}
    if 2 * len(voters) <= len(logs):
        yield f"leads term {term} with the votes of only {len(voters)} of {len(logs)} nodes in that term"
    index = state.commit_index
    if not call.before.commit_index < index <= len(state.log):
        return
    copies = sum(log[:index] == state.log[:index] for log in logs.values())
    if 2 * copies <= len(logs):
        yield f"commits entry {index}, which only {copies} of {len(logs)} nodes have"
    # An entry that every node has is safe, whatever its term (section 5.4.2).
    if _term_at(state.log, index) != term and copies < len(logs):
        yield f"commits entry {index} by counting its copies, although it is of an older term"


def _voters(candidate: str, term: int, calls: Sequence[Call]) -> Iterator[str]:
    for call in calls:
        if call.node == candidate and call.received and call.received.id.kind == "RequestVoteResponse":
            voter, response = call.arguments
            if response.vote_granted and response.term == term:
                yield voter


def _lost_state(restart: Call, earlier: Sequence[Call]) -> Iterator[WrongCall]:
    """Tells a value that was not stored from one that was not read, if the disk uses the attributes' names."""
    own_calls = [call for call in earlier if call.node == restart.node]
    disk: dict[str, Any] = {}
    for call in own_calls:
        disk |= call.effects.stored
    has_campaigned = restart.after.current_term > restart.before.current_term
    if has_campaigned or not set(disk) <= set(State._fields):
        return
    for name in ("current_term", "voted_for", "log"):
        lost = getattr(restart.before, name)
        changes = [call for call in own_calls if getattr(call.before, name) != getattr(call.after, name)]
        if lost == getattr(restart.after, name) or not changes:
            continue
        stored = disk.get(name)
        if lost == (tuple(stored) if isinstance(stored, list) else stored):
            yield WrongCall(restart, f"does not read {name} from its disk")
        elif changes[-1].sent:
            yield WrongCall(changes[-1], f"changes {name} and sends a message, but does not store the new value")


def _sent(call: Call, kind: str) -> list[Any]:
    return [envelope.message for envelope in call.sent if envelope.id.kind == kind]


def _term_at(log: Log, index: int) -> int | None:
    if index == 0:
        return 0
    return log[index - 1][0] if 0 < index <= len(log) else None
