"""Tells a failed run in words, with one step for each call of a node."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from assignments.marking.raft_node.calm import BOUND_MS
from assignments.marking.raft_node.cluster import Call
from assignments.marking.raft_node.host import State
from assignments.marking.raft_node.runs import Run
from assignments.marking.raft_node.words import entry_text, listed, log_text, message_text

# A calm period has hundreds of calls. Its start shows the cause of a fault, and its end shows what keeps repeating.
_CALM_FIRST, _CALM_LAST = 10, 6
_PRINTED_MAX = 300


class Scene(NamedTuple):
    """One step of a counterexample. `skipped` are calls that are not told, but whose results are drawn."""

    text: str
    calls: Sequence[Call] = ()
    skipped: Sequence[Call] = ()
    partitioned: Sequence[str] = ()


def narrate(run: Run, wrong: Call | None) -> list[Scene]:
    """The `wrong` call is never left out."""
    cluster, size = run.cluster, len(run.cluster.nodes)
    starts, later = cluster.calls[:size], cluster.calls[size:]
    nodes = "One node starts with an empty disk." if size == 1 else f"{size} nodes start with empty disks."
    scenes = [Scene(" ".join([nodes, *(_told(it) for it in starts if not it.is_silent or it.printed)]), starts)]
    # The step in which each message was sent, and the messages that have already arrived.
    sent_in = {envelope.serial: 1 for call in starts for envelope in call.sent}
    arrived: set[int] = set()
    for call in later:
        if call.at_ms is None and (call.method != "on_timer" or not call.is_silent or call is later[-1]):
            origin = ""
            if call.received:
                step, again = sent_in[call.received.serial], call.received.serial in arrived
                origin = f", sent in step {step}" * (step != len(scenes)) + ", once more" * again
                arrived.add(call.received.serial)
            scenes.append(Scene(_told(call, origin), [call]))
            sent_in |= {envelope.serial: len(scenes) for envelope in call.sent}
    return [*scenes, *_calm_scenes(run, wrong)]


def _calm_scenes(run: Run, wrong: Call | None) -> Iterator[Scene]:
    if run.calm is None:
        return
    cluster, group = run.cluster, run.calm.group
    outside = [name for name in cluster.nodes if name not in group]
    partition = f" It is partitioned from {listed(outside)}." if outside else ""
    text = f"The calm period begins, and the messages under way are lost. The group is {listed(group)}.{partition}"
    if run.calm.repeats_refusal:
        text = f"For {BOUND_MS // 1000} s, {group[0]} receives only copies of the RequestVote that it refused last."
    yield Scene(text, partitioned=outside)
    calls = [call for call in cluster.calls if call.at_ms is not None]
    skipped: list[Call] = []
    shown = _shown(calls, 2, 2) if run.calm.repeats_refusal else _shown(calls, _CALM_FIRST, _CALM_LAST)
    for place, call in enumerate(calls):
        if place not in shown and call is not wrong:
            skipped.append(call)
            continue
        gap = f"({len(skipped)} {'call is' if len(skipped) == 1 else 'calls are'} left out.) " if skipped else ""
        yield Scene(f"{gap}At {call.at_ms:.0f} ms, {_told(call)}", [call], skipped)
        skipped = []
    states = (f"{name} {_state_text(cluster.states[name], cluster.processes[name].deadlines)}." for name in group)
    yield Scene(f"The run ends at {cluster.calm_ms:.0f} ms. {' '.join(states)}")


def _shown(calls: Sequence[Call], at_start: int, at_end: int) -> set[int]:
    """Leaves out ticks, and at the start also whatever has been told before, such as a second heartbeat."""
    telling = [place for place, call in enumerate(calls) if call.method != "on_timer" or not call.is_silent]
    first: dict[str, int] = {}
    for place in telling:
        first.setdefault(_told(calls[place]), place)
    return {*list(first.values())[:at_start], *telling[-at_end:], len(calls) - 1}


def _state_text(state: State, timers: dict[str, float]) -> str:
    text = f"is a {state.role} in term {state.current_term}"
    if state.log:
        text += f", with the log {log_text(state.log)} and commit_index {state.commit_index}"
    return text if timers else f"{text}, and has no timer running"


def _told(call: Call, origin: str = "") -> str:
    effects = call.effects
    deeds = [
        *([f"sets {', '.join(changes)}"] if (changes := _changes(call)) and call.method != "__init__" else []),
        *([f"stores {', '.join(_stored(call))}"] if effects.stored else []),
        *(
            [f"applies {', '.join(f'{entry_text(it)} at {at}' for at, it in effects.applied)}"]
            if effects.applied
            else []
        ),
        *_timers(call),
        *_sendings(call),
    ]
    printed = " / ".join(call.printed.splitlines())
    sentences = [
        f"{_cause(call)}{origin}.",
        *([f"It {'; '.join(deeds)}."] if deeds else []),
        *([f"It prints: {printed[:_PRINTED_MAX]}{'…' * (len(printed) > _PRINTED_MAX)}"] if printed else []),
    ]
    return " ".join(sentences)


def _cause(call: Call) -> str:
    match call.method, call.arguments:
        case "receive", (sender, message):
            return f"{call.node} receives {message_text(message)} from {sender}"
        case "on_timer", (timer,):
            return f"{call.node}'s timer {timer!r} fires"
        case "propose", (command,):
            return f"{call.node} gets the command {command!r} from a client"
    if call.after is call.before:
        return f"{call.node} {'restarts' if call.is_restart else 'starts'}"
    state = ", ".join(_assignment(name, value) for name, value in call.after._asdict().items())
    return f"{call.node} {'crashes, and restarts' if call.is_restart else 'starts'} with {state}"


def _changes(call: Call) -> list[str]:
    pairs = zip(State._fields, call.before, call.after, strict=True)
    return [_assignment(name, after) for name, before, after in pairs if before != after]


def _stored(call: Call) -> Iterator[str]:
    """A value is told only if it differs from the node's attribute of that name, because that is a common mistake."""
    state = call.after._asdict()
    for name, value in call.effects.stored.items():
        is_log = (
            name == "log"
            and isinstance(value, list | tuple)
            and all(isinstance(it, tuple) and len(it) == 2 for it in value)
        )
        shown = tuple(value) if is_log else value
        is_comparable = is_log or (name != "log" and isinstance(value, int | str | None))
        yield _assignment(name, shown) if is_comparable and state.get(name, shown) != shown else name


def _assignment(name: str, value: object) -> str:
    return f"{name}={log_text(value) if isinstance(value, tuple) else value}"


def _timers(call: Call) -> Iterator[str]:
    """Timers matter only in the calm period, so the steps before it are shorter without them."""
    for name, delay_ms in call.effects.timers.items() if call.at_ms is not None else ():
        yield f"cancels {name!r}" if delay_ms is None else f"starts {name!r} ({delay_ms:.0f} ms)"


def _sendings(call: Call) -> Iterator[str]:
    """The fields of a request are told when it arrives, because most of them never do."""
    recipients: dict[str, dict[str, None]] = {}
    for recipient, message in call.effects.sent:
        kind = type(message).__name__
        recipients.setdefault(message_text(message) if kind.endswith("Response") else kind, {})[recipient] = None
    return (f"sends {what} to {listed(names)}" for what, names in recipients.items())
