"""A command's format version determines whether nodes that run the previous release can apply it."""

import pytest
from msgspec.structs import replace

from order_queue.shop.commands import Command, Enqueue
from order_queue.shop.log_format import COMMAND, encode
from shop_rules.record.order_record import OrderRecord
from tests.support.formats.samples import QUEUE_COMMANDS
from tests.support.formats.written import GOLDEN, read
from tests.support.order_queue import words
from utils.domain.amounts import AmountLine
from utils.domain.order import PricedItem
from utils.domain.order_result import OrderState

REFUND = words.released(words.request_refund(1))


def test_commands_without_the_new_fields_are_encoded_exactly_as_version_6_did() -> None:
    released = read(GOLDEN / "order_queue_commands-6.json")
    assert {name: encode(QUEUE_COMMANDS[name]) for name in released} == released


@pytest.mark.parametrize("field", ["label", "sku", "location"])
def test_a_command_that_carries_a_new_field_has_version_7(field: str) -> None:
    order = words.order_of(1, PricedItem("Dune", 1, 700, **{field: "B2"}))
    archived = OrderRecord(order.order_id, OrderState.APPROVED, 1, words.fingerprint(1), order=order)
    commands: list[Command] = [
        Enqueue(order, words.fingerprint(1), words.BOUNDS),
        replace(REFUND, archived=archived),
    ]
    assert [encode(command)[0] for command in commands] == [7, 7]
    assert [COMMAND.decode(encode(command)) for command in commands] == commands


def test_only_the_features_of_version_9_need_it() -> None:
    released = read(GOLDEN / "order_queue_commands-8.json")
    assert encode(QUEUE_COMMANDS["Enqueue with a bill"]) == released["Enqueue with a bill"]
    newest = {name for name, command in QUEUE_COMMANDS.items() if encode(command)[0] == 9}
    assert newest == {"Enqueue for review", "CorrectDelivery", "MarkSent with a tracking link", "EraseWithTexts"}
    flagged, tracked = QUEUE_COMMANDS["Enqueue for review"].order, QUEUE_COMMANDS["MarkSent with a tracking link"].sent
    archived = words.request_refund(1, archived=True).archived
    for record in (replace(archived, order=flagged), replace(archived, sent=tracked)):
        assert encode(replace(REFUND, archived=record))[0] == 9


@pytest.mark.parametrize(
    ("price_cents", "fields", "version"),
    [
        (1_500, {"from_lab": True}, 6),
        (700, {"from_lab": False}, 6),
        (1_500, {"from_lab": False}, 11),
        (700, {"from_lab": True}, 11),
        (700, {"adjustments": (AmountLine("discount", "Sale", -70),)}, 11),
    ],
)
def test_version_11_is_needed_only_if_an_older_node_would_misread_the_order(
    price_cents: int, fields: dict[str, object], version: int
) -> None:
    order = replace(words.order_of(1, PricedItem("Lab Edition 3fa9", 1, price_cents)), **fields)
    archived = OrderRecord(order.order_id, OrderState.APPROVED, 1, words.fingerprint(1), order=order)
    for command in (replace(words.enqueue(1), order=order), replace(REFUND, archived=archived)):
        assert (encode(command)[0], COMMAND.decode(encode(command))) == (version, command)
