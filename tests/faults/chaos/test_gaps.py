"""A gap is a period in which orders are pending and none completes.

Each gap is attributed to the fault that caused it.
"""

import pytest

from tests.support.chaos.gaps import gaps, longest_by_phase
from tests.support.chaos.history import APPROVED, PENDING, Disturbance, Exchange, History, Route


def accepted(key: str, at_s: float) -> Exchange:
    return Exchange(key, Route.CHECKOUT_V2, at_s, at_s, http_status=200, order_id=key, order_status=PENDING)


def completed(key: str, at_s: float) -> Exchange:
    return Exchange(key, Route.ORDER, at_s, at_s, http_status=200, order_id=key, order_status=APPROVED)


def longest_s(*exchanges: Exchange) -> float:
    return max((gap.length_s for gap in gaps(History({}, exchanges=list(exchanges)))), default=0.0)


def test_time_without_pending_orders_is_no_gap() -> None:
    assert longest_s(accepted("a", 1), completed("a", 2), accepted("b", 50), completed("b", 51.5)) == 1.5


def test_gap_lasts_between_completions_while_another_order_waits() -> None:
    assert longest_s(accepted("a", 1), accepted("b", 1), completed("a", 2), completed("b", 9)) == 7


def test_completion_of_any_order_ends_a_gap() -> None:
    assert (
        longest_s(
            accepted("a", 0),
            accepted("b", 3),
            completed("b", 4),
            accepted("c", 5),
            completed("c", 8),
            completed("a", 10),
        )
        == 4
    )


def test_outcome_in_the_first_response_ends_a_gap_too() -> None:
    assert longest_s(accepted("a", 0), completed("b", 4), completed("a", 6)) == 4


def test_order_that_never_completes_makes_a_gap_up_to_the_last_response() -> None:
    assert longest_s(accepted("a", 1), accepted("b", 1), completed("b", 2), accepted("c", 30)) == 28


def test_retry_makes_no_order_pending_again() -> None:
    assert longest_s(accepted("a", 1), completed("a", 2), accepted("a", 3), accepted("b", 60), completed("b", 61)) == 1


@pytest.mark.parametrize(("accepted_at_s", "phase"), [(9, "first"), (21, "second"), (2, "no fault yet")])
def test_gap_belongs_to_the_phase_that_covers_most_of_it(accepted_at_s: float, phase: str) -> None:
    history = History(
        {},
        exchanges=[accepted("a", accepted_at_s), completed("a", accepted_at_s + 3)],
        disturbances=[
            Disturbance("first", one_node=True, from_s=10, until_s=11),
            Disturbance("second", one_node=False, from_s=20, until_s=30),
        ],
    )
    assert list(longest_by_phase(history)) == [phase]
