"""Mutants that let an accepted value do harm later. The property tests of tests/faults/inputs must find them."""

import msgspec
import pytest

from db_node import json_values
from db_node.database_machine import DatabaseMachine
from tests.faults.simulation.mutation import mutant
from utils.clocks.history import last_clock
from utils.wire.convert import clock_to_proto

_PROPERTY = "tests/faults/inputs/test_accepted_values.py::test_no_accepted_value_does_harm_later"
_CLIENTS = f"{_PROPERTY}[serve_clients]"
_ANYBODY = f"{_PROPERTY}[serve_anybody]"


@mutant(killer=_CLIENTS)
def decodes_details_at_any_depth(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the database accepts and decodes deeply nested details, so an order for that book crashes it."""
    patch.setattr(json_values, "_depth", lambda _: 0)
    patch.setattr(json_values, "why_refused", lambda _key, _text: "")


@mutant(killer=_CLIENTS)
def quotes_a_title_with_a_nul(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a rejection quotes any title, so the queue refuses the result, and the order stays pending."""

    def title_in(details: str) -> str:
        decoded = json_values._decode(details, json_values._Details)
        return decoded.title[:200] if decoded else ""

    patch.setattr(json_values, "title_in", title_in)
    patch.setattr("order_executor.queue_client._storable", lambda reason: reason)


@mutant(killer=_CLIENTS)
def hands_out_a_full_clock(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the queue hands out a clock without room for later events, so the participants refuse the order."""
    patch.setattr(
        "order_queue.servicer.onward_clock_to_proto", lambda history: clock_to_proto(last_clock(history).entries)
    )


@mutant(killer=_ANYBODY)
def restores_no_remembered_requests(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the database forgets its clients' requests when it restores a snapshot, and applies a retry again."""
    load = DatabaseMachine._load
    patch.setattr(DatabaseMachine, "_load", lambda self, state: load(self, msgspec.structs.replace(state, clients={})))
