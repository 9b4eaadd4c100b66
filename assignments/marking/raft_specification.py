"""What the two rules of assignments/raft_rules.py must return for all small arguments.

This module is a model answer, so the students' handout has only the results of `cases`.
"""

import itertools
from collections.abc import Iterator
from typing import Any

Log = tuple[int, ...]
# The arguments of a call, with tuples in place of lists, and its result.
Case = tuple[tuple[Any, ...], bool | int]

_LOGS = [log for length in range(4) for log in itertools.combinations_with_replacement((1, 2, 3), length)]
_CANDIDATE = "node_2"


def cases() -> dict[str, tuple[Case, ...]]:
    """Returns each function's cases, the simplest first."""
    return {"grants_vote": tuple(_votes()), "new_commit_index": tuple(_commits())}


def _votes() -> Iterator[Case]:
    # Numbers of two digits expose a rule that adds the term to the index, or compares them as text.
    logs = [*_LOGS, (1,) * 12, (12,)]
    ends = dict.fromkeys(map(_end, logs))
    for log, (last_term, last_index) in itertools.product(logs, ends):
        is_up_to_date = (last_term, last_index) >= _end(log)
        for voted_for in (None, _CANDIDATE, "node_1", "node_3"):
            # If the voter's log has overtaken that of its own candidate, both responses are safe.
            if is_up_to_date or voted_for != _CANDIDATE:
                granted = is_up_to_date and voted_for in (None, _CANDIDATE)
                yield (voted_for, log, _CANDIDATE, last_index, last_term), granted


def _end(log: Log) -> tuple[int, int]:
    return log[-1] if log else 0, len(log)


def _commits() -> Iterator[Case]:
    for size, log in itertools.product((3, 4, 5, 2, 1), filter(None, _LOGS)):
        # A leader's log ends with an entry of its own term.
        term, indexes = log[-1], range(len(log) + 1)
        for stored in itertools.product(reversed(indexes), repeat=size):
            if size <= 3 or list(stored) in (sorted(stored), sorted(stored, reverse=True)):
                on_majority = [at for at in indexes[1:] if 2 * sum(count >= at for count in stored) > size]
                safe = [at for at in on_majority if log[at - 1] == term]
                yield from (((term, log, stored, old), max([old, *safe])) for old in indexes)
