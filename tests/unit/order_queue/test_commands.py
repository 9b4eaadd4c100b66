"""A command's format version determines whether nodes that run the previous release can apply it."""

import pytest
from msgspec.structs import replace

from order_queue.commands import COMMAND, Command, Enqueue, encode
from tests.formats.samples import QUEUE_COMMANDS
from tests.formats.written import GOLDEN, read
from tests.unit.order_queue import words
from utils.domain.order import PricedItem
from utils.domain.order_record import OrderRecord, OrderState


def test_commands_without_the_new_fields_are_encoded_exactly_as_version_6_did() -> None:
    released = read(GOLDEN / "order_queue_commands-6.json")
    assert {name: encode(QUEUE_COMMANDS[name]) for name in released} == released


@pytest.mark.parametrize("field", ["label", "sku", "location"])
def test_a_command_that_carries_a_new_field_has_version_7(field: str) -> None:
    order = words.order_of(1, PricedItem("Dune", 1, 700, **{field: "B2"}))
    archived = OrderRecord(order.order_id, OrderState.APPROVED, 1, words.fingerprint(1), order=order)
    commands: list[Command] = [
        Enqueue(order, words.fingerprint(1), words.BOUNDS),
        replace(words.request_refund(1), archived=archived),
    ]
    assert [encode(command)[0] for command in commands] == [7, 7]
    assert [COMMAND.decode(encode(command)) for command in commands] == commands
