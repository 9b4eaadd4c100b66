"""Runs the calm period in virtual time, and checks the liveness properties. The task states each bound."""

import heapq
import math
import random
from collections import Counter
from collections.abc import Callable
from typing import NamedTuple

from assignments.marking.raft_node.cluster import Cluster, Envelope
from assignments.marking.raft_node.words import entry_text, listed
from assignments.marking.submission import Broken

BOUND_MS, IDLE_MS = 5_000, 2_000
DELAY_MS_MIN, DELAY_MS_MAX = 1, 10
MESSAGES_PER_S_MAX, IDLE_MESSAGES_MAX = 500, 100
_ECHO_MS = 50


class Calm(NamedTuple):
    """The idle time costs the most calls, so only some runs have it."""

    group: tuple[str, ...]
    idles: bool
    # The group is then one node, and refusals.py runs the period.
    repeats_refusal: bool = False


class CalmPeriod:
    def __init__(self, cluster: Cluster, calm: Calm, seed: int) -> None:
        self._cluster, self._states, self._group, self._idles = cluster, cluster.states, calm.group, calm.idles
        self._random = random.Random(seed)
        self._now_ms = 0.0
        # What each node's own clock shows at the start.
        self._origins = {name: cluster.processes[name].now_ms for name in calm.group}
        self._arrivals: list[tuple[float, int]] = []
        self._last_arrival: dict[tuple[str, str], float] = {}
        # The latest AppendEntries that each node of the group was sent from outside it.
        self._echoes = {
            envelope.id.recipient: envelope
            for envelope in (cluster.mail if cluster.stage.reorders else ())
            if envelope.id.kind == "AppendEntries"
            and envelope.id.sender not in calm.group
            and envelope.id.recipient in calm.group
        }
        self._echo_ms = 0.0
        # For each node and term, the nodes that have responded to its AppendEntries.
        self._followers: dict[tuple[str, int], set[str]] = {}
        self._leader, self._term = "", 0
        self._is_idle = False
        self._counts: Counter[tuple[str, str, float]] = Counter()

    def run(self) -> None:
        """Raises Broken."""
        self._cluster.calm_ms = 0.0
        if not self._run_until(self._find_leader, BOUND_MS):
            what = "no leader"
            if any(self._states[name].role == "leader" for name in self._group):
                what += " to whose AppendEntries all its other nodes have responded"
            raise Broken("leader election", f"after {BOUND_MS // 1000} s, the group has {what}")
        self._echoes.clear()
        if self._cluster.stage.proposes:
            state = self._states[self._leader]
            own = [at for at, (term, command) in enumerate(state.log, 1) if term == self._term and command is not None]
            self._await_index(max([state.commit_index, *own]))
            self._propose()
        if self._idles:
            self._is_idle = True
            self._run_until(lambda: False, IDLE_MS)

    def _find_leader(self) -> bool:
        for (name, term), followers in self._followers.items():
            if len(followers) == len(self._group) - 1 and self._is_led_by(name, term):
                self._leader, self._term = name, term
        if len(self._group) == 1 and (state := self._states[self._group[0]]).role == "leader":
            self._leader, self._term = self._group[0], state.current_term
        return bool(self._leader)

    def _is_led_by(self, name: str, term: int) -> bool:
        return self._states[name].role == "leader" and all(self._states[it].current_term == term for it in self._group)

    def _behind(self, index: int) -> list[str]:
        return [name for name in self._group if self._cluster.safety.last_applied[name] < index]

    def _await_index(self, index: int) -> None:
        if not self._run_until(lambda: not self._behind(index), BOUND_MS):
            raise self._no_progress(index)

    def _propose(self) -> None:
        def index() -> int:
            commands = [command for _, command in self._states[self._leader].log]
            return commands.index(proposed) + 1 if proposed in commands else 0

        self._set_clock(self._leader)
        self._cluster.propose(self._leader)
        self._after_call()
        proposed = self._cluster.safety.proposed[-1]
        if not self._run_until(lambda: index() > 0 and not self._behind(index()), BOUND_MS):
            if index():
                raise self._no_progress(index())
            raise Broken("progress", f"after {BOUND_MS // 1000} s, {proposed!r} is not in the log of {self._leader}")

    def _no_progress(self, index: int) -> Broken:
        entry = f"entry {index} ({entry_text(self._states[self._leader].log[index - 1])}) of the leader {self._leader}"
        return Broken(
            "progress", f"after {BOUND_MS // 1000} s, {entry} is not applied by {listed(self._behind(index))}"
        )

    def _run_until(self, is_done: Callable[[], bool], duration_ms: int) -> bool:
        end_ms = self._now_ms + duration_ms
        while not is_done():
            timer_ms, name = min(map(self._next_timer, self._group))
            arrival_ms = self._arrivals[0][0] if self._arrivals else math.inf
            echo_ms = self._echo_ms if self._echoes else math.inf
            next_ms = min(timer_ms, arrival_ms, echo_ms)
            self._now_ms = self._cluster.calm_ms = min(next_ms, end_ms)
            if next_ms > end_ms:
                return False
            if self._now_ms == arrival_ms:
                self._deliver(self._cluster.mail[heapq.heappop(self._arrivals)[1]])
            elif self._now_ms == timer_ms:
                self._cluster.fire_next_timer(name)
                self._after_call()
            else:
                self._echo()
        return True

    def _next_timer(self, name: str) -> tuple[float, str]:
        return min(self._cluster.processes[name].deadlines.values(), default=math.inf) - self._origins[name], name

    def _echo(self) -> None:
        self._echo_ms += _ECHO_MS
        for name, envelope in self._echoes.items():
            if envelope.message.term < self._states[name].current_term:
                self._deliver(envelope)

    def _set_clock(self, name: str) -> None:
        self._cluster.processes[name].now_ms = self._origins[name] + self._now_ms

    def _deliver(self, envelope: Envelope) -> None:
        _, sender, recipient, kind, _ = envelope.id
        self._set_clock(recipient)
        self._cluster.deliver(envelope)
        if kind == "AppendEntriesResponse" and self._states[recipient].role == "leader":
            self._followers.setdefault((recipient, envelope.message.term), set()).add(sender)
        self._after_call()

    def _after_call(self) -> None:
        call = self._cluster.calls[-1]
        if self._leader and call.after != call.before and not self._is_led_by(self._leader, self._term):
            what = f"{call.node} becomes a {call.after.role} in term {call.after.current_term}"
            raise Broken("stable leader", f"{what}, although {self._leader} led term {self._term} and nothing failed")
        for envelope in call.sent:
            if envelope.id.recipient in self._group:
                link = call.node, envelope.id.recipient
                self._count(*link)
                arrival_ms = self._now_ms + self._random.randint(DELAY_MS_MIN, DELAY_MS_MAX)
                self._last_arrival[link] = max(arrival_ms, self._last_arrival.get(link, 0))
                heapq.heappush(self._arrivals, (self._last_arrival[link], envelope.serial))

    def _count(self, sender: str, recipient: str) -> None:
        key = sender, recipient, math.inf if self._is_idle else self._now_ms // 1000
        self._counts[key] += 1
        if self._counts[key] > (limit := IDLE_MESSAGES_MAX if self._is_idle else MESSAGES_PER_S_MAX):
            when = f"in {IDLE_MS // 1000} idle seconds" if self._is_idle else "in one second"
            raise Broken("economy", f"{sender} sends {recipient} more than {limit} messages {when}")
