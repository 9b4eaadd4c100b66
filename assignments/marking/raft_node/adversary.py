"""Chooses the faults of a run.

Uniformly random steps rarely get past the first elections. So a run is a series of reigns: a bare majority elects a
leader, which gets a few entries to a few nodes. Situations that even those rarely reach have a plot, with random roles.
The adversary reads the nodes' states to choose a move, but that never affects what counts as a fault.
"""

import contextlib
import random
from collections.abc import Callable, Sequence

from assignments.marking.raft_node.cluster import Cluster, Envelope
from assignments.marking.raft_node.moves import Enough, Moves, never


class Adversary:
    def __init__(self, cluster: Cluster, chance: random.Random) -> None:
        self._cluster, self._states, self._nodes, self._stage = cluster, cluster.states, cluster.nodes, cluster.stage
        self._moves = Moves(cluster, self._interfere)
        self._random = chance
        self._majority = len(self._nodes) // 2 + 1
        self._challenged = 0
        # Each run has its own mix of faults, because one kind of fault often hides the effects of another.
        self._restart_rate = chance.choice((0, 0.1, 0.3)) if self._stage.restarts else 0
        self._repeat_rate = chance.choice((0, 0, 0.1, 0.4)) if self._stage.reorders else 0
        self._late_rate = chance.choice((0, 0.2, 0.6))
        self._race_rate = chance.choice((0, 0, 0.2, 0.7) if self._stage.proposes else (0.3, 0.9))

    def play(self, reigns: int) -> None:
        """Raises Broken."""
        plots: list[Callable[..., None]] = [self._contest, self._split]
        if self._stage.proposes:
            plots += [self._duel, self._duel, self._comeback]
        with contextlib.suppress(Enough):
            if len(self._nodes) > 2 and self._happens(0.5):
                reigns //= 4
                if self._happens(0.25):
                    self._reign()
                self._random.choice(plots)(*self._random.sample(self._nodes, len(self._nodes)))
            for _ in range(reigns):
                self._reign()

    def calm_group(self) -> tuple[str, ...]:
        """Prefers a bare majority with different logs, in which few nodes can win and all votes are needed."""
        if self._happens(0.3):
            return self._nodes
        groups = [sorted(self._random.sample(self._nodes, self._majority)) for _ in range(3)]
        return tuple(max(groups, key=lambda group: len({self._rank(name) for name in group} - {(0, 0)})))

    def _contest(self, first: str, second: str, *others: str) -> None:
        """Two candidates ask the same voters, and the messages of one of them are delayed."""
        moves, voters, since = self._moves, others[: self._majority - 1], self._moves.next_serial
        moves.wake(first)
        if self._happens(0.5):
            for envelope in self._cluster.mail[since:]:
                if envelope.id.recipient in voters:
                    moves.deliver(envelope)
            moves.wake(first)
        moves.elect(second, voters)
        if self._happens(0.6):
            moves.replicate(second, voters, moves.next_serial)
        for name in (second, *voters):
            if self._happens(2 * self._restart_rate):
                moves.restart(name)
        moves.flow({first, *voters, *([second] if self._happens(0.3) else [])}, since)

    def _split(self, *nodes: str) -> None:
        """Each side of a partition holds an election in the same term."""
        half = len(nodes) // 2
        for candidate, *voters in (nodes[:half], nodes[half:]):
            self._moves.elect(candidate, voters, attempts=1)

    def _duel(self, first: str, second: str, *others: str) -> None:
        """Two leaders take turns without reaching anyone, until one gets old entries to a majority (figure 8)."""
        moves, voters = self._moves, others[: self._majority - 1]
        for leader in (first, second):
            moves.elect(leader, voters)
            moves.propose(leader, self._random.randint(1, 3 if leader == first else 2))
        if self._happens(0.7):
            leader, committed = first if self._happens(0.8) else second, self._cluster.safety.committed
            moves.elect(leader, voters)
            moves.replicate(leader, voters, moves.next_serial, lambda: self._cluster.safety.committed != committed)
            self._challenge()

    def _comeback(self, first: str, second: str, witness: str, *others: str) -> None:
        """A leader loses entries that one follower has acknowledged, and then leads again with other entries."""
        moves, voters = self._moves, (*others, witness)[: self._majority - 1]
        moves.elect(first, voters)
        moves.propose(first, self._random.randint(2, 4))
        is_late = self._happens(0.5)
        moves.replicate(first, [witness], moves.next_serial, lambda: is_late and moves.is_copied(first, [witness]))
        moves.elect(second, voters)
        moves.propose(second, 1)
        moves.replicate(second, [first], moves.next_serial)
        moves.elect(first, voters)
        moves.propose(first, 1)
        for envelope in self._cluster.mail[:]:
            if envelope.id[1:3] == (witness, first) and not envelope.deliveries:
                moves.deliver(envelope)
        moves.replicate(first, voters[:1], moves.next_serial)
        self._challenge()

    def _reign(self) -> None:
        if self._happens(self._race_rate):
            self._race()
        else:
            candidate = self._candidate()
            self._moves.elect(candidate, self._voters(candidate))
        for _ in range(self._random.randint(1, 3)):
            if leaders := [name for name in self._nodes if self._states[name].role == "leader"]:
                newest = max(leaders, key=lambda name: self._states[name].current_term)
                self._lead(newest if self._happens(0.85) else self._random.choice(leaders))
            if self._happens(self._restart_rate):
                self._moves.restart(self._random.choice(self._nodes))
            self._challenge()

    def _lead(self, leader: str) -> None:
        moves, others, committed = self._moves, self._others(leader), self._cluster.safety.committed
        since = moves.next_serial
        moves.propose(leader, self._random.choice((0, 0, 1, 1, 1, 2)))
        count = self._random.choice((0, 1, self._majority - 2, self._majority - 1, self._majority - 1, len(others)))
        if followers := self._random.sample(others, min(max(count, 0), len(others))):
            stops = (
                never,
                lambda: self._cluster.safety.committed != committed,
                lambda: self._happens(0.2),
                lambda: moves.is_copied(leader, followers),
            )
            moves.replicate(leader, followers, since, self._random.choice(stops))
        if self._happens(self._late_rate):
            self._deliver_late(self._random.choice((leader, *followers, self._random.choice(self._nodes))))

    def _race(self) -> None:
        """Lets candidates compete, and delivers single messages in any order."""
        since = self._moves.next_serial
        rivals = self._random.sample(self._nodes, min(len(self._nodes), self._random.randint(2, 3)))
        for name in rivals:
            self._moves.wake(name)
        for _ in range(self._random.randint(2, 5) * len(self._nodes)):
            open_mail = [it for it in self._cluster.mail[since:] if self._is_open(it, repeat_rate=0.15)]
            if not open_mail or self._happens(0.08):
                self._moves.wake(self._random.choice(rivals))
            else:
                envelope = self._random.choice(open_mail)
                self._moves.deliver(envelope)
                if self._happens(self._restart_rate / 2):
                    self._moves.restart(envelope.id.recipient)

    def _challenge(self) -> None:
        """After a commit, lets a node without that entry run for leader. No correct cluster elects it."""
        committed = self._cluster.safety.committed
        if len(committed) > self._challenged:
            self._challenged = len(committed)
            if behind := [name for name in self._nodes if self._states[name].log[: len(committed)] != committed]:
                best = max(behind, key=self._rank)
                longest = max(behind, key=lambda name: len(self._states[name].log))
                if self._can_win(best):
                    self._moves.elect(best, self._supporters(best))
                elif self._happens(0.25):
                    candidate = self._random.choice((best, longest))
                    self._moves.elect(candidate, self._others(candidate))

    def _deliver_late(self, recipient: str) -> None:
        late = [it for it in self._cluster.mail if it.id.recipient == recipient and self._is_open(it, repeat_rate=0.7)]
        chosen = self._random.sample(late, min(len(late), self._random.randint(1, 5)))
        for envelope in chosen if self._stage.reorders else sorted(chosen, key=lambda it: it.serial):
            since = self._moves.next_serial
            self._moves.deliver(envelope)
            if self._happens(0.5):
                self._moves.flow({recipient, envelope.id.sender}, since, lambda: self._happens(0.3))

    def _interfere(self) -> None:
        call = self._cluster.calls[-1]
        # The worst moment for a crash is when the term, the vote or the log has changed, and the disk has not.
        is_unstored = not call.effects.stored and call.before[1:4] != call.after[1:4]
        if is_unstored and self._happens(2 * self._restart_rate):
            self._moves.restart(call.node)
        elif call.received and call.received.deliveries == 1 and self._happens(self._repeat_rate):
            self._moves.deliver(call.received)

    def _candidate(self) -> str:
        newest = max(state.current_term for state in self._states.values())
        others = [it for it in self._nodes if self._states[it][:2] != ("leader", newest)] or list(self._nodes)
        able = [name for name in others if self._can_win(name)]
        return self._random.choice(able if able and self._happens(0.85) else others)

    def _voters(self, candidate: str) -> Sequence[str]:
        """Mostly returns a bare majority, so that the other nodes do not learn of the new term."""
        if self._can_win(candidate) and self._happens(0.85):
            return self._random.sample(self._supporters(candidate), self._majority - 1)
        return self._others(candidate)

    def _can_win(self, candidate: str) -> bool:
        return len(self._supporters(candidate)) + 1 >= self._majority

    def _supporters(self, candidate: str) -> list[str]:
        return [name for name in self._others(candidate) if self._rank(name) <= self._rank(candidate)]

    def _rank(self, name: str) -> tuple[int, int]:
        log = self._states[name].log
        return log[-1][0] if log else 0, len(log)

    def _others(self, name: str) -> list[str]:
        return [other for other in self._nodes if other != name]

    def _is_open(self, envelope: Envelope, repeat_rate: float) -> bool:
        return self._cluster.can_deliver(envelope) and (not envelope.deliveries or self._happens(repeat_rate))

    def _happens(self, probability: float) -> bool:
        return self._random.random() < probability
