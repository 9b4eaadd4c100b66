"""DatabaseService and the primary's role in two-phase commit, on a fake consensus engine."""

import asyncio
import contextlib
from typing import Any

import pytest

from db_node.node import _sample_problem, seed
from db_node.servicer import TEXT_LENGTH_MAX, DatabaseServicer
from tests.support.db_node.primary import STALE, Context, Primary
from tests.support.two_phase_commit.builders import attempt, commit, compensation, transaction
from utils.catalogue import load_catalogue
from utils.clocks.history import unpack
from utils.db_client.keys import IDENTITY_KEY, details_key, price_key, stock_key
from utils.domain.order import TITLE_LENGTH_MAX
from utils.identity.permissions import BACK_OFFICE, LAB, OPERATOR, ORCHESTRATOR, SUGGESTIONS
from utils.pb import database_pb2 as pb, two_phase_commit_pb2
from utils.raft.errors import OutcomeUnknownError, ProposalDroppedError, ProposalRefusedError, RaftError
from utils.rpc.errors import (
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    NotLeader,
    PermissionDenied,
    ResourceExhausted,
    ServiceError,
    Unavailable,
)
from utils.two_phase_commit import convert
from utils.two_phase_commit.io.participant_service import ORDERS_MAX, ParticipantServicer
from utils.two_phase_commit.messages import VoteKind
from utils.two_phase_commit.watermark import Watermark


@pytest.fixture
def primary() -> Primary:
    return Primary()


async def test_what_is_written_is_read(primary: Primary) -> None:
    assert await primary.write("motd", "hello") == 1
    assert await primary.write("price:Book A", 2**62) == 2
    response = await primary.read("motd")
    assert (response.entry.value.text, response.entry.version, response.stale_ms) == ("hello", 1, 0)
    assert (await primary.read("price:Book A")).entry.value.integer == 2**62
    with pytest.raises(NotFound):
        await primary.read("unheard of")


async def test_a_write_with_an_incomplete_request_id_or_without_a_value_is_refused(primary: Primary) -> None:
    for request_id in (pb.RequestId(), pb.RequestId(client_id="x"), pb.RequestId(sequence=1)):
        with pytest.raises(InvalidArgument, match="request_id"):
            await primary.write("motd", "x", request_id=request_id)
    with pytest.raises(InvalidArgument, match="value"):
        await primary.Write(pb.WriteRequest(key="motd", request_id=primary.request_id()), Context())
    for key in ("", "k" * 1_000):
        with pytest.raises(InvalidArgument, match="key"):
            await primary.write(key, 1)
    for book in ("", "B" * (TITLE_LENGTH_MAX + 1)):
        with pytest.raises(InvalidArgument, match="book"):
            await primary.decrement(book, 1)
    with pytest.raises(InvalidArgument, match="text"):
        await primary.write("motd", "x" * (TEXT_LENGTH_MAX + 1))
    for values in (
        {},
        {"": 1},
        {"motd": "x" * (TEXT_LENGTH_MAX + 1)},
        {f"key {number}": "x" * 4_000 for number in range(300)},
    ):
        with pytest.raises(InvalidArgument):
            await primary.write_all(values)
    assert primary.consensus.commands == []
    # The database treats an expected version of 0 as a real condition, not as an unset field.
    with pytest.raises(FailedPrecondition):
        await primary.write("price:Book A", 1, expected_version=0)


async def test_a_request_id_that_was_used_for_another_kind_of_write_is_refused(primary: Primary) -> None:
    request_id = primary.request_id()
    await primary.write("motd", "x", request_id=request_id)
    with pytest.raises(InvalidArgument, match="request_id"):
        await primary.DecrementStock(
            pb.DecrementStockRequest(book="Book A", quantity=1, request_id=request_id), Context()
        )
    request_id = primary.request_id()
    await primary.DecrementStock(pb.DecrementStockRequest(book="Book A", quantity=1, request_id=request_id), Context())
    with pytest.raises(InvalidArgument, match="request_id"):
        await primary.write("motd", "x", request_id=request_id)


async def test_a_write_without_request_id_takes_effect_each_time(primary: Primary) -> None:
    write = pb.WriteRequest(key="stock:Book A", value=pb.Value(integer=5))
    decrement = pb.DecrementStockRequest(book="Book A", quantity=2)
    assert [(await primary.Write(write, Context())).version for _ in range(2)] == [2, 3]
    assert [(await primary.DecrementStock(decrement, Context())).stock for _ in range(2)] == [3, 1]
    restarted = DatabaseServicer(primary.consensus, primary.db, primary.freshness)
    assert (await restarted.Write(write, Context())).version == 6


async def test_writes_without_request_id_do_not_evict_a_client_that_may_retry(
    primary: Primary, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("db_node.remembered_requests.CLIENTS_MAX", 2)
    request_id = primary.request_id()
    assert await primary.write("motd", "x", request_id=request_id) == 1
    for _ in range(3):
        await primary.write("other", "x", request_id=None)
    assert await primary.write("motd", "x", request_id=request_id) == 1


async def test_the_lab_writes_only_its_own_books(primary: Primary) -> None:
    async def write(key: str) -> pb.WriteResponse:
        request = pb.WriteRequest(key=key, value=pb.Value(integer=1), request_id=primary.request_id())
        return await primary.Write(request, Context(LAB))

    for key in (price_key("Lab Edition 1"), stock_key("Lab Edition 1")):
        assert (await write(key)).version == 1
    for key in (price_key("1984"), details_key("Lab Edition 1"), "Lab Edition 1"):
        with pytest.raises(PermissionDenied, match="its own books"):
            await write(key)


@pytest.mark.parametrize("service", [ORCHESTRATOR, SUGGESTIONS, LAB, BACK_OFFICE, OPERATOR])
async def test_only_the_back_office_and_operators_read_its_keys(primary: Primary, service: str) -> None:
    revision = primary.db.changes.revision
    primary.consensus.become(last_applied=revision)
    await primary.put_all(dict.fromkeys(("oak", "office:1", "office:2", "office:3", "owl"), "text"))
    is_allowed, context = service in (BACK_OFFICE, OPERATOR), Context(service)
    expected = ["oak", "office:1", "office:2", "office:3", "owl"] if is_allowed else ["oak", "owl"]
    keys, more = [""], True
    while more:
        page = await primary.ReadAll(pb.ReadAllRequest(prefix="o", after_key=keys[-1], max_entries=1), context)
        keys, more = [*keys, *(entry.key for entry in page.entries)], page.more
        assert page.entries
    assert keys[1:] == expected
    changes = await primary.ReadChanges(pb.ReadChangesRequest(prefixes=[""], after_revision=revision), context)
    assert sorted(entry.key for entry in changes.entries) == expected
    with contextlib.nullcontext() if is_allowed else pytest.raises(PermissionDenied):
        await primary.Read(pb.ReadRequest(key="office:1"), context)
    with contextlib.nullcontext() if is_allowed else pytest.raises(PermissionDenied):
        await primary.ReadMany(pb.ReadManyRequest(keys=["oak", "office:1"]), context)


async def test_a_read_of_many_keys_says_how_many_its_response_covers(
    primary: Primary, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def read(*keys: str) -> tuple[list[str], int]:
        response = await primary.ReadMany(pb.ReadManyRequest(keys=keys), Context())
        return [entry.key for entry in response.entries], response.keys_read

    await primary.put_all(dict.fromkeys(("oak", "elm", "ash"), "text"))
    monkeypatch.setattr("db_node.servicer.ENTRIES_MAX", 4)
    monkeypatch.setattr("db_node.servicer.PAGE_TEXT_MAX", 8)
    assert await read("oak", "fir", "elm", "yew", "ash") == (["oak", "elm"], 4)
    assert await read("oak", "fir", "elm", "ash") == (["oak", "elm"], 3)
    with pytest.raises(InvalidArgument, match="only once"):
        await read("oak", "oak")


async def test_an_unknown_consistency_is_refused(primary: Primary) -> None:
    consistency: Any = 7
    with pytest.raises(InvalidArgument, match="consistency 7"):
        await primary.read("stock:Book A", consistency)
    with pytest.raises(InvalidArgument, match="consistency 7"):
        await primary.ReadAll(pb.ReadAllRequest(consistency=consistency), Context())


async def test_decrement_returns_the_remaining_stock(primary: Primary) -> None:
    response = await primary.decrement("Book A", 3)
    assert (response.stock, response.version) == (7, 2)
    with pytest.raises(FailedPrecondition):
        await primary.decrement("Book A", 8)
    with pytest.raises(NotFound):
        await primary.decrement("unheard of", 1)
    with pytest.raises(InvalidArgument):
        await primary.decrement("Book A", 0)
    with pytest.raises(InvalidArgument):
        await primary.write("stock:Book A", -1)


async def test_a_replica_names_the_primary(primary: Primary) -> None:
    primary.consensus.lose_leadership()
    for call in (
        primary.write("motd", "x"),
        primary.decrement("Book A", 1),
        primary.participant.prepare([transaction(attempt())], Watermark()),
        primary.participant.decide([commit(attempt())]),
    ):
        with pytest.raises(NotLeader) as raised:
            await call
        assert raised.value.leader_address == "db-node2:50052"
    assert primary.db.records.in_doubt == ()


@pytest.mark.parametrize(
    ("failure", "expected"),
    [
        (OutcomeUnknownError("deposed"), Unavailable),
        (ProposalDroppedError("replaced"), Unavailable),
        (ProposalRefusedError("too many"), ResourceExhausted),
    ],
)
async def test_no_vote_is_returned_before_the_cluster_has_committed_it(
    primary: Primary, failure: RaftError, expected: type[ServiceError]
) -> None:
    primary.consensus.failures = [failure]
    with pytest.raises(expected):
        await primary.participant.prepare([transaction(attempt())], Watermark())
    assert primary.db.records.in_doubt == ()


async def test_a_vote_waits_for_the_majority(primary: Primary) -> None:
    primary.consensus.majority.clear()
    vote = asyncio.create_task(primary.participant.prepare([transaction(attempt())], Watermark()))
    await asyncio.sleep(0)
    assert len(primary.consensus.commands) == 1
    assert not vote.done()
    primary.consensus.majority.set()
    assert [response.kind for response in await vote] == [VoteKind.COMMIT]


async def test_an_order_that_names_a_book_twice_needs_the_sum(primary: Primary) -> None:
    twice = transaction(attempt(order=1), ("Book B", 1), ("Book A", 1), ("Book B", 1))
    thrice = transaction(attempt(order=2), ("Book B", 2), ("Book B", 1))
    votes = await primary.participant.prepare([twice, thrice], Watermark())
    assert [vote.kind for vote in votes] == [VoteKind.COMMIT, VoteKind.ABORT]
    record = primary.db.records.get(attempt().order_id)
    assert record is not None
    assert record.work == {"Book B": 2, "Book A": 1}


async def test_the_log_keeps_nothing_of_the_payment(primary: Primary) -> None:
    await primary.participant.prepare([transaction(attempt())], Watermark())
    (command,) = primary.consensus.commands
    assert b"1111" not in command
    assert b"visa" not in command


@pytest.mark.parametrize("size", [0, ORDERS_MAX + 1])
async def test_a_call_holds_a_bounded_number_of_orders(primary: Primary, size: int) -> None:
    servicer = ParticipantServicer(primary.participant)
    request = two_phase_commit_pb2.DecideRequest(decisions=[two_phase_commit_pb2.Decision()] * size)
    with pytest.raises(InvalidArgument, match="a request must have 1 to"):
        await servicer.Decide(request, Context())


async def test_read_all_is_paged(primary: Primary) -> None:
    first = await primary.ReadAll(pb.ReadAllRequest(prefix="stock:", max_entries=1), Context())
    assert ([entry.key for entry in first.entries], first.more, first.stale_ms) == (["stock:Book A"], True, 0)
    request = pb.ReadAllRequest(prefix="stock:", max_entries=1, after_key="stock:Book A")
    second = await primary.ReadAll(request, Context())
    assert ([entry.key for entry in second.entries], second.more) == (["stock:Book B"], False)


async def test_status_shows_reservations(primary: Primary) -> None:
    primary.db.prepare(attempt(2, epoch=3), Book_B=2)
    status = await primary.GetStatus(pb.GetDatabaseStatusRequest(), Context())
    assert (status.node_id, status.is_primary, status.primary_id, status.keys) == ("db-node1", True, "db-node1", 3)
    (reservation,) = status.reservations
    assert (reservation.epoch, reservation.number, reservation.book, reservation.quantity) == (3, 2, "Book B", 2)
    assert not status.HasField("stale_ms")


async def test_a_stale_read_reports_its_staleness_bound(primary: Primary) -> None:
    assert not (await primary.read("stock:Book A", STALE)).HasField("stale_ms"), "nothing was measured"
    with pytest.raises(Unavailable):
        await primary.read("unheard of", STALE)
    await primary.freshness.measure()
    response = await primary.read("stock:Book A", STALE)
    assert response.HasField("stale_ms")
    assert response.stale_ms < 5_000
    with pytest.raises(NotFound):
        await primary.read("unheard of", STALE)
    primary.consensus.lose_leadership()
    assert (await primary.read("stock:Book A", STALE)).entry.value.integer == 10


async def test_the_catalogue_is_seeded_by_the_primary_once() -> None:
    primary = Primary()
    books = load_catalogue()
    primary.consensus.lose_leadership()
    seeding = asyncio.create_task(seed(primary.consensus, primary.db, books))
    await asyncio.sleep(0)
    assert primary.consensus.commands == []
    primary.consensus.failures = [OutcomeUnknownError("deposed")]
    primary.consensus.win_leadership()
    async with asyncio.timeout(10):
        await seeding
    assert len(primary.consensus.commands) == 2, "it tries again, and then no more"
    assert primary.db.stock("Book A") == (10, 0, 1), "what was written keeps its value"
    for book in books:
        assert primary.db.keyspace.get(f"price:{book.title}") is not None
        if book.title not in ("Book A", "Book B"):
            assert primary.db.stock(book.title) == (book.stock, 0, 1)
    await seed(primary.consensus, primary.db, books)
    assert len(primary.consensus.commands) == 2


async def test_a_restock_is_replicated_and_returns_only_sold_copies() -> None:
    primary = Primary()
    await primary.participant.prepare([transaction(attempt(), ("Book A", 2), ("Book A", 1))], Watermark())
    participant = ParticipantServicer(primary.participant)
    request = convert.compensation_to_proto(compensation(("Book A", 2), ("Book A", 1)))
    with pytest.raises(FailedPrecondition) as raised:
        await participant.Compensate(request, Context())
    assert raised.value.metadata == {"reason": "not_committed"}
    await primary.participant.decide([commit(attempt())])
    # The first request is applied, but its response is lost.
    primary.consensus.failures, primary.consensus.applied_anyway = [OutcomeUnknownError("?")], True
    with pytest.raises(Unavailable):
        await participant.Compensate(request, Context())
    response = await participant.Compensate(request, Context())
    assert [unpack(event).name for event in response.story] == ["restocked"]
    assert primary.db.stock("Book A") == (10, 0, 3)
    primary.consensus.lose_leadership()
    with pytest.raises(NotLeader):
        await participant.Compensate(request, Context())


async def test_a_shop_that_was_started_without_the_sample_books_never_gets_them() -> None:
    primary = Primary()
    primary.db.keyspace.write(IDENTITY_KEY, "{}", None)
    # Book A plays one of the shop's own books.
    await seed(primary.consensus, primary.db, [book for book in load_catalogue() if book.title != "Book A"])
    assert primary.consensus.commands == []


def test_a_node_with_the_sample_books_says_so_only_in_a_shop_without_them() -> None:
    machine = Primary().db
    # Book A has a price, as in a shop that has got its sample books.
    machine.keyspace.write("price:Book A", 1_000, None)
    samples = load_catalogue()
    never_seeded = [book for book in samples if book.title != "Book A"]
    assert _sample_problem(machine, never_seeded) == "", "a new shop is about to get them"
    machine.keyspace.write(IDENTITY_KEY, "{}", None)
    assert "SAMPLE_BOOKS=off" in _sample_problem(machine, never_seeded)
    assert (_sample_problem(machine, samples), _sample_problem(machine, [])) == ("", "")
