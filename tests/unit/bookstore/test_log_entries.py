"""The commands of every release are decoded for an operator, without secrets, card data or customers' data."""

import json

import pytest

from bookstore.operation.log_entries import DecodedEntry, decode_entry
from db_node import database_machine as database
from db_node.remembered_requests import RequestId
from db_node.values import LoggedOperation
from tests.support.formats.written import GOLDEN
from utils.raft.core.messages import LogEntry, LogEntryKind
from utils.storage.formats import Format

GOLDEN_PREFIXES = {
    "order_queue": "order_queue_commands",
    "order_executor": "decision_log_commands",
    "db_node": "database_commands",
    "payment": "payment_log",
}


def decoded(cluster: str, data: bytes) -> DecodedEntry:
    return decode_entry(cluster, LogEntry(1, 1, LogEntryKind.COMMAND, data), is_committed=None)


@pytest.mark.parametrize("cluster", GOLDEN_PREFIXES)
def test_every_released_command_is_shown_without_its_secrets(cluster: str) -> None:
    files = list(GOLDEN.glob(f"{GOLDEN_PREFIXES[cluster]}-*.json"))
    assert files
    for file in files:
        for name, data in json.loads(file.read_text()).items():
            entry = decoded(cluster, bytes.fromhex(data))
            assert (entry.error, bool(entry.content)) == ("", True), (file.name, name)
            text = json.dumps(entry.content)
            # These are parts of the samples' card, account, customer, payment page and tracking link.
            for secret in ('"1111"', '"4321"', "visa", "fedcba98", "https://", ': "seed"'):
                assert secret not in text, (file.name, name)


def test_the_values_of_the_secret_keys_are_hidden() -> None:
    values = {"office:1:password:0": "hunter2", "settings:shop": "hunter2", "stock:Emma": 4711}
    request = RequestId("client", 1)
    operations = tuple(LoggedOperation(key, value) for key, value in values.items())
    writes = [database.Write(key, value, None, request) for key, value in values.items()]
    for commands in ([database.WriteAll(values, request)], [database.Transact(operations, request)], writes):
        text = json.dumps([decoded("db_node", database.encode(command)).content for command in commands])
        assert ("hunter2" in text, "4711" in text) == (False, True)


@pytest.mark.parametrize(("data", "cause"), [(b"\x07\x81\xa4type\xa4Drop", "Drop"), (b"\x70\x80", "later version")])
def test_an_entry_that_no_node_can_decode_is_shown_with_the_cause(data: bytes, cause: str) -> None:
    assert cause in decoded("db_node", data).error


@pytest.mark.parametrize(
    ("data", "content"),
    [
        (b'{"add": 1}', {"add": 1}),
        (Format("a command", dict, version=2).encode({"add": 1}), {"add": 1}),
        (b"add one", "add one"),
        (b"\xff\x00\xfe", "<3 bytes>"),
    ],
)
def test_a_command_of_the_users_own_service_is_shown_in_any_common_encoding(data: bytes, content: object) -> None:
    assert decoded("counter", data).content == content
