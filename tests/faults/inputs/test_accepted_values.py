"""The first seeds of `python -m tests.faults.inputs`."""

import pytest

from tests.faults.inputs.properties import Scenario, run, serve_anybody, serve_clients

SEEDS = 80


@pytest.mark.parametrize("scenario", [serve_clients, serve_anybody])
def test_no_accepted_value_does_harm_later(scenario: Scenario) -> None:
    for seed in range(SEEDS):
        run(scenario, seed)
