"""Measures gaps: periods in which, as seen by clients, orders were pending and none completed."""

from collections import defaultdict

import msgspec

from tests.support.chaos.history import History

_CALM = "no fault yet"


class Gap(msgspec.Struct, frozen=True):
    """A gap starts at a completion, or when an order arrives in an idle system, and lasts until the next completion."""

    from_s: float
    until_s: float
    # The fault phase that overlaps this gap the most. A phase lasts from the start of one fault to the start of the
    # next fault.
    phase: str
    one_node: bool

    @property
    def length_s(self) -> float:
        return self.until_s - self.from_s


def gaps(history: History) -> list[Gap]:
    """Returns every period in which orders were pending and none completed.

    An order is pending from the first response that accepts it until the first response that reports its outcome.
    """
    accepted_at_s: dict[str, float] = {}
    completed_at_s: dict[str, float] = {}
    for exchange in history.exchanges:
        if exchange.accepted:
            accepted_at_s[exchange.key] = min(
                exchange.answered_at_s, accepted_at_s.get(exchange.key, exchange.answered_at_s)
            )
        if exchange.end:
            completed_at_s[exchange.key] = min(
                exchange.answered_at_s, completed_at_s.get(exchange.key, exchange.answered_at_s)
            )
    last_s = max((exchange.answered_at_s for exchange in history.exchanges), default=0.0)
    # If one order is accepted at the same instant as another completes, the acceptance sorts first.
    moments = sorted(
        [(at_s, 0, key) for key, at_s in accepted_at_s.items()]
        + [(at_s, 1, key) for key, at_s in completed_at_s.items()]
    )
    found: list[Gap] = []
    pending: set[str] = set()
    since_s = 0.0
    for at_s, is_end, key in moments:
        if is_end:
            # If an order's first response already reported the outcome, the order was never seen as pending. With no
            # other order pending, the start of the gap is unknown, so no gap is recorded.
            if pending:
                found.append(_gap(history, since_s, at_s))
            pending.discard(key)
            since_s = at_s
        else:
            if not pending:
                since_s = at_s
            pending.add(key)
    if pending:
        found.append(_gap(history, since_s, last_s))
    return found


def longest_by_phase(history: History) -> dict[str, Gap]:
    """Returns the longest gap for each kind of fault, longest first."""
    of_phase: dict[str, list[Gap]] = defaultdict(list)
    for gap in gaps(history):
        of_phase[gap.phase].append(gap)
    longest = {phase: max(found, key=lambda gap: gap.length_s) for phase, found in of_phase.items()}
    return dict(sorted(longest.items(), key=lambda item: -item[1].length_s))


def _gap(history: History, from_s: float, until_s: float) -> Gap:
    """Attributes the gap to the fault phase that covers most of the gap."""
    phase, one_node, most_s = _CALM, False, 0.0
    phases = history.disturbances
    for number, disturbance in enumerate(phases):
        ends_s = phases[number + 1].from_s if number + 1 < len(phases) else float("inf")
        shared_s = min(until_s, ends_s) - max(from_s, disturbance.from_s)
        if shared_s > most_s:
            phase, one_node, most_s = disturbance.what, disturbance.one_node, shared_s
    return Gap(from_s, until_s, phase, one_node)
