"""A Watcher follows real database servicers over gRPC. The test decides which node applies which command."""

from collections.abc import AsyncIterator
from typing import Any

import pytest

from db_node import change_history, servicer
from db_node.database_machine import Command, Decide, OrderedCopies, Prepare, Transact, encode
from db_node.remembered_requests import RequestId
from db_node.values import LoggedOperation
from tests.support.db_node.primary import Primary
from tests.support.two_phase_commit.builders import attempt
from tests.unit.db_client.fake_node import serving
from utils.db_client.client import DatabaseClient
from utils.db_client.watch import Watcher
from utils.rpc.errors import Unavailable
from utils.two_phase_commit.messages import Decision


class Node(Primary):
    """A node that a test can take down."""

    def __init__(self) -> None:
        super().__init__()
        self.consensus.become(last_applied=1)
        self.responses_left = 10**6

    def _respond(self) -> None:
        self.responses_left -= 1
        if self.responses_left < 0:
            raise Unavailable("down")

    async def ReadAll(self, request: Any, context: Any) -> Any:
        self._respond()
        return await super().ReadAll(request, context)

    async def ReadChanges(self, request: Any, context: Any) -> Any:
        self._respond()
        return await super().ReadChanges(request, context)


class Reader:
    def __init__(self, client: DatabaseClient, nodes: list[Node]) -> None:
        self.nodes = nodes
        self.watcher = Watcher(client, ["book:", "stock:"])
        self.entries: dict[str, tuple[int | str, int]] = {}

    async def pages(self) -> list[list[str]]:
        """Reads changes until the watcher is up to date, and returns the keys of each page."""
        pages = []
        async for changes in self.watcher.changes():
            if changes.starts_over:
                self.entries.clear()
            self.entries |= {entry.key: (entry.value, entry.reserved) for entry in changes.entries}
            pages.append([entry.key for entry in changes.entries])
        return pages


def run(command: Command, *nodes: Node) -> None:
    for node in nodes:
        node.consensus.apply(encode(command))


def put(values: dict[str, int | str], *nodes: Node) -> None:
    operations = tuple(LoggedOperation(key, value) for key, value in values.items())
    run(Transact(operations, RequestId(repr(values), 1)), *nodes)


@pytest.fixture
async def reader() -> AsyncIterator[Reader]:
    nodes = [Node(), Node()]
    for node in nodes:
        await node.freshness.measure()
    nodes[1].consensus.lose_leadership()
    async with serving(*nodes) as client:
        yield Reader(client, nodes)


async def test_after_one_full_read_only_changed_keys_are_sent(reader: Reader) -> None:
    assert reader.watcher.fresh_at is None
    assert await reader.pages() == [["stock:Book A", "stock:Book B"]]
    assert reader.watcher.fresh_at is not None
    assert await reader.pages() == []
    put({"stock:Book B": 7, "price:Book B": 100}, *reader.nodes)
    put({"stock:Book B": 8}, *reader.nodes)
    assert await reader.pages() == [["stock:Book B"]]
    assert reader.entries["stock:Book B"] == (8, 0)


async def test_reserving_and_releasing_copies_are_changes(reader: Reader) -> None:
    await reader.pages()
    run(Prepare((OrderedCopies(attempt(), 10, {"Book B": 2}),), 0), *reader.nodes)
    await reader.pages()
    assert reader.entries["stock:Book B"] == (2, 2)
    run(Decide((Decision(attempt(), commit=False, position=10),)), *reader.nodes)
    await reader.pages()
    assert reader.entries["stock:Book B"] == (2, 0)


@pytest.mark.parametrize(("limit", "value"), [("ENTRIES_MAX", 1), ("PAGE_TEXT_MAX", 3)])
async def test_a_page_never_splits_a_transaction(
    reader: Reader, monkeypatch: pytest.MonkeyPatch, limit: str, value: int
) -> None:
    await reader.pages()
    monkeypatch.setattr(servicer, limit, value)
    for key in "XY":
        put({f"book:{key}": "{}", f"stock:{key}": 1}, *reader.nodes)
    assert await reader.pages() == [["book:X", "stock:X"], ["book:Y", "stock:Y"]]


async def test_a_lagging_node_never_takes_the_reader_back(reader: Reader) -> None:
    await reader.pages()
    put({"stock:Book B": 7}, reader.nodes[0])
    assert [page for _ in range(4) for page in await reader.pages()] == [["stock:Book B"]]
    assert reader.entries["stock:Book B"] == (7, 0)


async def test_a_full_read_from_nodes_at_different_revisions_misses_nothing(
    reader: Reader, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(servicer, "ENTRIES_MAX", 1)
    values: dict[str, int | str] = {"book:New": "{}", "stock:Book A": 7, "stock:Book B": 7}
    put(values, reader.nodes[0])
    await reader.pages()
    put(values, reader.nodes[1])
    await reader.pages()
    assert reader.entries == {key: (value, 0) for key, value in values.items()}


async def test_an_interrupted_full_read_resumes(reader: Reader, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(servicer, "ENTRIES_MAX", 1)
    for node in reader.nodes:
        node.responses_left = 1
    with pytest.raises(Unavailable):
        await reader.pages()
    assert (list(reader.entries), reader.watcher.fresh_at) == (["stock:Book A"], None)
    reader.nodes[0].responses_left = 9
    assert await reader.pages() == [["stock:Book B"]]


async def test_a_reader_behind_the_history_reads_everything(reader: Reader, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(change_history, "KEYS_KEPT", 1)
    await reader.pages()
    for key in "XYZ":
        put({f"stock:{key}": 1}, *reader.nodes)
    assert await reader.pages() == [["stock:Book A", "stock:Book B", "stock:X", "stock:Y", "stock:Z"]]


async def test_changes_inside_a_restored_snapshot_are_not_missed(reader: Reader) -> None:
    await reader.pages()
    put({"stock:Book B": 7}, *reader.nodes)
    for node in reader.nodes:
        node.db.restore(node.db.snapshot())
    await reader.pages()
    assert reader.entries["stock:Book B"] == (7, 0)
    assert await reader.pages() == []


async def test_a_reader_starts_over_when_the_database_was_emptied(reader: Reader) -> None:
    put({"stock:Gone": 1}, *reader.nodes)
    await reader.pages()
    for node in reader.nodes:
        node.db.restore(Primary().db.snapshot())
        node.consensus.become(last_applied=1)
    await reader.pages()
    assert list(reader.entries) == ["stock:Book A", "stock:Book B"]


async def test_a_lagging_node_cannot_end_a_full_read_early(reader: Reader, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(servicer, "ENTRIES_MAX", 1)
    # The client asks the second node first.
    put({f"book:{key}": "{}" for key in "WXYZ"}, reader.nodes[1])
    reader.nodes[0].consensus.lose_leadership()
    await reader.pages()
    assert list(reader.entries) == ["book:W", "book:X", "book:Y", "book:Z", "stock:Book A", "stock:Book B"]
