"""Model-checks the garbage collection around stuck orders."""

import pytest

from tests.faults.model.watermark_world import WATERMARK_MUTANTS, explore_watermark


def test_a_watermark_that_passes_stuck_orders_keeps_the_guarantees_in_every_state() -> None:
    explored = explore_watermark("watermark")
    assert explored.is_complete, f"\n{explored.counter_example}"


@pytest.mark.parametrize("name", WATERMARK_MUTANTS)
def test_the_model_checker_kills_a_mutant_of_the_watermark(name: str) -> None:
    example = explore_watermark("watermark", name).counter_example
    assert example is not None
    assert example.fault.guarantee == WATERMARK_MUTANTS[name][-1], f"\n{example}"
