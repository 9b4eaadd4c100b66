"""Tests the values that the database reads itself, although a client may have written any text there."""

import pytest

from tests.support.db_node.primary import Context, Primary
from tests.support.db_node.words import Database
from tests.support.two_phase_commit.builders import attempt
from utils.db_client.keys import IDENTITY_KEY
from utils.pb import database_pb2 as pb
from utils.rpc.errors import InvalidArgument


def nested(depth: int) -> str:
    return '{"title": "Book Bee", "shelves": ' + "[" * depth + "]" * depth + "}"


@pytest.mark.parametrize(
    ("details", "shown"),
    [
        pytest.param('{"title": "Book Bee"}', "Book Bee", id="a title"),
        pytest.param(r'{"title": "Book\u0000 Bee"}', "Book Bee", id="a NUL"),
        pytest.param(
            '{"title": "Book Bee", "description": "\\"' + "[" * 2_000 + '"}', "Book Bee", id="quoted brackets"
        ),
        pytest.param('{"title": "Book Bee", "shelves": [' + "[]," * 2_000 + "[]]}", "Book Bee", id="many lists"),
        pytest.param("Book Bee", "Book B", id="no JSON"),
        pytest.param(7, "Book B", id="a number"),
        pytest.param(nested(1_500), "Book B", id="too deep for Python 3.11"),
        # Whether this could be decoded would depend on the node's stack.
        pytest.param(nested(500), "Book B", id="too deep for some stacks"),
    ],
)
def test_a_logged_order_names_a_book_by_its_current_title_or_else_by_its_key(details: str | int, shown: str) -> None:
    db = Database()
    db.write("book:Book B", details)
    (reason,) = db.prepare(attempt(), Book_B=3).reasons
    assert reason.message == f"Only 2 of 3 copies of “{shown}” are left."


@pytest.mark.parametrize(
    ("key", "value"),
    [
        pytest.param("book:Book B", nested(1_500), id="details that crash a replica of release 1.4"),
        pytest.param(IDENTITY_KEY, 7, id="an identity that is a number"),
        pytest.param(IDENTITY_KEY, '{"shop_id": "mine"}', id="the identity of another shop"),
    ],
)
async def test_a_value_that_would_stop_the_shop_is_not_proposed(key: str, value: str | int) -> None:
    primary = Primary()
    put = pb.Value(text=value) if isinstance(value, str) else pb.Value(integer=value)
    transaction = pb.TransactRequest(operations=[pb.Operation(key=key, put=put)])
    with pytest.raises(InvalidArgument, match=key):
        await primary.write(key, value)
    with pytest.raises(InvalidArgument, match=key):
        await primary.write_all({key: value})
    with pytest.raises(InvalidArgument, match=key):
        await primary.Transact(transaction, Context())
    assert primary.consensus.commands == []


async def test_harmless_values_are_accepted_whatever_they_look_like() -> None:
    values = {
        "book:deep": nested(500),
        "book:no object": "[" * 1_500,
        "book:NUL": r'{"title": "\u0000"}',
        "notes": nested(1_500),
    }
    primary = Primary()
    await primary.put_all(values)
    assert {key: (await primary.read(key)).entry.value.text for key in values} == values
