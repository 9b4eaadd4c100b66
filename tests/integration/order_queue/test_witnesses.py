"""The stores witness each other's data, so the loss of one stops the shop until the owner accepts it."""

import contextlib
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from msgspec.structs import replace

from bookstore.operation import advice, witnesses
from bookstore.shop.extensions.order_queue import commands
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.extensions.order_queue.rows import SHOP_ROWS
from db_node.database_machine import Decide, OrderedCopies, Prepare, RaiseEpoch, Seed
from order_queue import queue_commands
from order_queue.upgrade_gate import activate
from order_queue.witnesses.marks_store import MarksStore
from order_queue.witnesses.servicer import SKIPPED_INDEXES
from order_queue.witnesses.stand_in_marks import StandInMarks
from tests.integration.order_queue.stores import DATABASE, EXECUTORS, KEY, QUEUE, Stores
from tests.support.order_queue import words
from tests.support.postgres import PostgresServer
from tests.support.waiting import eventually_async
from tests.support.wording import Containing
from utils.cluster.witnesses import HaltedError, gate_of_store
from utils.domain.order_number import order_number
from utils.identity.spiffe import Identity
from utils.pb import witness_pb2 as pb
from utils.pb.fulfilment_pb2 import CheckShipmentsRequest
from utils.raft.errors import NotLeaderError
from utils.rpc.errors import FailedPrecondition, PermissionDenied, Unavailable, Unimplemented
from utils.settings import stored
from utils.storage.format_levels import FIRST_LEVEL, FLOOR_LEVEL, NEWEST_LEVEL
from utils.storage.postgres_stand_in import StandIn
from utils.two_phase_commit.messages import Attempt, Decision


@pytest.fixture
async def stores(postgres: PostgresServer) -> AsyncIterator[Stores]:
    made = Stores(postgres.dsn)

    async def is_open() -> bool:
        return (await made.verdict()).is_open

    # On a busy machine, the first connection to PostgreSQL can take longer than one round waits for it.
    await eventually_async(is_open, "the shop opens")
    yield made
    await made.records.close()
    await made.marks.close()


def postgresql_down() -> Any:
    return mock.patch.object(MarksStore, "marks", side_effect=OSError("down"))


@pytest.mark.parametrize(
    ("store", "keeping"), [(QUEUE, 0), (QUEUE, 2), (QUEUE, 3), (DATABASE, 0), (DATABASE, 4), (EXECUTORS, 0)]
)
async def test_a_lost_store_stops_the_shop_until_its_loss_is_accepted(stores: Stores, store: str, keeping: int) -> None:
    last = [await stores.sell(number) for number in (1, 2)][-1]
    stores.lose(store, keeping=keeping)
    assert await stores.lost() == [store]
    with pytest.raises(HaltedError, match="the shop has stopped"):
        await stores.sell(3)
    assert stores.has_books == (store != DATABASE or keeping > 0)
    with pytest.raises(FailedPrecondition, match="another problem"):
        await stores.accept(KEY)
    await stores.accept(store)
    assert await stores.sell(3) > last
    assert (await stores.verdict()).is_open
    stores.lose(store)
    assert await stores.lost() == [store]


@pytest.mark.parametrize(("rejections", "is_evicted"), [(0, True), (300, False)])
async def test_the_queue_still_witnesses_a_sale_that_is_evicted_or_followed_by_rejections(
    stores: Stores, rejections: int, is_evicted: bool
) -> None:
    for number in (1, 2):
        await stores.sell(number)
    for number in range(3, 3 + rejections):
        await stores.propose(words.rejection(number, bounds=replace(words.BOUNDS, unrecorded_max=1_000)))
    if is_evicted:
        index = stores.queue.consensus.status.last_applied
        await stores.propose(words.mark_recorded(index))
        assert (await stores.propose(words.evict(index))).orders == 2
    stores.lose(DATABASE, keeping=4)
    assert await stores.lost() == [DATABASE]


async def test_a_queue_that_has_restored_a_snapshot_witnesses_its_latest_sale(stores: Stores) -> None:
    for number in (1, 2):
        await stores.sell(number)
    stores.queue.machine.restore(stores.queue.machine.snapshot())
    stores.lose(DATABASE, keeping=4)
    assert await stores.lost() == [DATABASE]


async def test_the_queue_restores_its_orders_and_uses_no_number_again(stores: Stores) -> None:
    await stores.propose(commands.SetLive(live=True))
    await stores.sell(1)
    await stores.sell(2, is_billed=True)
    unrecorded = await stores.sell(3, steps=3)
    await stores.verdict()
    stores.lose(QUEUE)
    missing = await stores.accept(QUEUE)
    assert "from PostgreSQL: 2. These orders are lost: 000-06" in missing
    assert stores.check.captured_ids == [words.order_id(1)]
    assert await stores.propose(words.enqueue(1)) == queue_commands.InArchive()
    stores.queue.machine.restore(stores.queue.machine.snapshot())
    machine = stores.queue.machine
    assert (machine.is_live, words.order_id(2) in machine.work, len(machine.ledger.series)) == (True, True, 12)
    assert await stores.sell(4) > unrecorded + SKIPPED_INDEXES
    copy = ShopMachine()
    copy.restore(machine.snapshot())
    assert copy.skipped == machine.skipped


@pytest.mark.parametrize("is_live", [True, False])
async def test_a_live_shop_waits_for_its_owner_after_the_loss_of_the_queue_alone(stores: Stores, is_live: bool) -> None:
    await stores.propose(commands.SetLive(live=is_live))
    await stores.sell(1)
    await stores.verdict()
    stores.lose(QUEUE)
    await stores.accept(QUEUE)
    settings = stored.decode({key: entry.value for key, entry in stores.database.keyspace.stored.items()})
    shipments = await stores.queue.call("CheckShipments", CheckShipmentsRequest())
    assert (settings.is_catching_up, shipments.may_be_incomplete) == (is_live, is_live)


@pytest.mark.parametrize(
    ("level", "lost"), [(NEWEST_LEVEL, [QUEUE]), (NEWEST_LEVEL, [QUEUE, DATABASE]), (NEWEST_LEVEL - 1, [QUEUE])]
)
async def test_an_accepted_loss_returns_to_the_format_level_or_the_floor(
    stores: Stores, level: int, lost: list[str]
) -> None:
    await stores.sell(1)
    await activate(stores.queue.consensus, stores.queue.machine, level)
    await stores.verdict()
    for store in lost:
        stores.lose(store, keeping=2 if store == DATABASE else 0)
    assert await stores.lost() == lost
    assert stores.queue.machine.active_level == FIRST_LEVEL, "a stopped queue must stay unchanged"
    await stores.accept(*lost)
    assert stores.queue.machine.active_level == max(level, FLOOR_LEVEL)


@pytest.mark.parametrize("level", [NEWEST_LEVEL, NEWEST_LEVEL + 1])
async def test_a_replaced_queue_without_orders_opens_at_the_level_that_it_can_read(stores: Stores, level: int) -> None:
    stores.queue.machine.format = level
    await stores.verdict()
    stores.lose(QUEUE)
    assert (await stores.verdict()).is_open
    assert stores.queue.machine.active_level == NEWEST_LEVEL


@pytest.mark.parametrize("is_repeated", [False, True])
async def test_accepting_the_loss_of_a_healthy_queue_changes_nothing(stores: Stores, is_repeated: bool) -> None:
    await stores.sell(1)
    if is_repeated:
        stores.lose(QUEUE)
        await stores.accept(QUEUE)
    before = stores.queue.machine.snapshot(), stores.database.snapshot()
    assert await stores.accept(QUEUE) == ""
    assert (stores.queue.machine.snapshot(), stores.database.snapshot()) == before


async def test_a_round_compares_only_the_newest_orders_but_a_recovery_names_all(
    stores: Stores, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("order_queue.witnesses.cross_check._NEWEST_ORDERS", 1)
    positions = [await stores.sell(number, steps=3) for number in (1, 2, 3)]
    heard, _ = await stores.check.collect()
    for store in (DATABASE, EXECUTORS):
        assert [order.position for order in heard[store].orders] == positions[-1:]
    stores.lose(QUEUE, keeping=2)
    assert await stores.lost() == [QUEUE]
    assert f"are lost: {', '.join(map(order_number, positions[1:]))}." in await stores.accept(QUEUE)


async def test_postgresql_witnesses_changes_without_orders_however_many_elections_follow(stores: Stores) -> None:
    await stores.propose(commands.SetLive(live=True))
    await stores.write(Seed({"stock:Book B": 1}))
    await stores.verdict()
    stores.lose(QUEUE)
    stores.lose(DATABASE, keeping=2)
    for node in (stores.queue.consensus, stores.primary):
        node.become(last_applied=50)
    assert await stores.lost() == [QUEUE, DATABASE]


async def test_only_the_orchestrators_key_stops_the_shop_or_is_adopted(stores: Stores) -> None:
    assert await stores.lost("second", takes_orders=False) == [KEY]
    await stores.sell(1)
    assert await stores.lost("second") == [KEY]
    with pytest.raises(HaltedError):
        await stores.sell(2)
    assert await stores.lost("first") == []
    await stores.verdict("second")
    await stores.accept(KEY)
    assert (await stores.lost("second"), await stores.lost("first")) == ([], [KEY])


async def test_another_shops_postgresql_is_named_and_gets_no_records(stores: Stores) -> None:
    await stores.sell(1)
    await stores.marks._query("TRUNCATE order_records")
    await stores.marks.write_marks('{"shop_id": "other", "version": 9}', 9, 0, 0)
    assert await stores.lost() == ["postgres"]
    with pytest.raises(ConnectionError):
        await stores.check.before_recording()


@pytest.mark.parametrize("store", [DATABASE, EXECUTORS])
async def test_interrupted_orders_can_complete_after_an_accepted_loss(stores: Stores, store: str) -> None:
    await stores.sell(1)
    await stores.sell(2, steps=2)
    await stores.sell(3, steps=1)
    stores.queue.claims.begin("executor", 5, ())
    if store == DATABASE:
        stores.queue.claims.forget_epoch()
    stores.lose(store)
    await stores.accept(store)
    if store == DATABASE:
        (response,) = await stores.write(Decide((Decision(Attempt(words.order_id(2), 5, 1), commit=True),)))
        assert response.done
    else:
        assert [(it.order_id, it.commit) for it in stores.decisions.unfinished()] == [
            (words.order_id(3), False),
            (words.order_id(2), True),
        ]
        stores.queue.claims.begin("executor", 1, ())


async def test_a_recovery_rejects_no_order_that_the_executors_can_still_complete(stores: Stores) -> None:
    await stores.sell(1)
    epoch = (await stores.witnesses[EXECUTORS].GetMarks(pb.GetMarksRequest(), None)).epoch
    for number, attempt_epoch in ((2, epoch), (3, epoch + 1)):
        position = (await stores.propose(words.enqueue(number))).record.position
        attempt = Attempt(words.order_id(number), attempt_epoch, 1)
        await stores.write(Prepare((OrderedCopies(attempt, position, {"Book A": 1}),), 0))
    await stores.accept(EXECUTORS)
    rejected = [decision.order_id for decision in stores.decisions.unfinished() if not decision.commit]
    assert rejected == [words.order_id(3)]


async def test_a_restarted_queue_waits_for_the_database_but_not_for_the_others(stores: Stores) -> None:
    await stores.sell(1)
    stores.lose(QUEUE, keeping=2)
    stores.failing = dict.fromkeys((DATABASE, EXECUTORS), Unavailable("down"))
    with postgresql_down():
        with pytest.raises(HaltedError, match="cannot start without the database"):
            await stores.sell(2)
        del stores.failing[DATABASE]
        assert (await stores.verdict()).is_open
        with pytest.raises(ConnectionError):
            await stores.check.before_recording()
        with pytest.raises(FailedPrecondition, match="PostgreSQL must run"):
            await stores.accept(QUEUE)
    await stores.check.before_recording()


async def test_empty_stores_wait_for_every_witness_and_a_finding_outlasts_its_witness(stores: Stores) -> None:
    await stores.sell(1)
    for store in (QUEUE, DATABASE, EXECUTORS):
        stores.lose(store)
    with postgresql_down():
        assert (await stores.verdict()) == pb.Verdict(unreachable=["postgres"], postgres_error="down")
    assert await stores.lost() == [QUEUE, DATABASE]
    with postgresql_down():
        assert await stores.lost() == [QUEUE, DATABASE]
    assert not stores.has_books


@pytest.mark.parametrize("is_new", [True, False])
async def test_the_advice_quotes_the_error_of_postgresql(stores: Stores, is_new: bool) -> None:
    await stores.sell(1)
    if is_new:
        for store in (QUEUE, DATABASE, EXECUTORS):
            stores.lose(store)
    with postgresql_down(), mock.patch.object(witnesses, "ask", return_value=await stores.verdict()):
        (found,) = await advice._about_witnesses(mock.Mock(), lambda *words: " ".join(words))
    assert 'The queue gets the error "down".' in found.text


@pytest.fixture
async def demonstration(postgres: PostgresServer, tmp_path: Path) -> AsyncIterator[Stores]:
    """A shop that has never had PostgreSQL, and has lost every other store after a sale."""
    stand_in = StandIn.of(tmp_path)
    stand_in.announce("It is not installed.")
    made = Stores(postgres.dsn, StandInMarks(postgres.dsn, SHOP_ROWS, stand_in))
    with postgresql_down():
        await made.sell(1, steps=3)
        assert (await made.verdict()).is_open
        for store in (QUEUE, DATABASE, EXECUTORS):
            made.lose(store)
        assert await made.lost() == [QUEUE, DATABASE]
    yield made
    await made.marks.close()


async def test_a_loss_can_be_accepted_before_postgresql_arrives(demonstration: Stores) -> None:
    with mock.patch.object(MarksStore, "_query", side_effect=OSError("down")):
        await demonstration.accept(QUEUE, DATABASE)
        assert await demonstration.sell(2, steps=3) > SKIPPED_INDEXES


async def test_the_arrival_of_an_empty_postgresql_hides_no_loss(demonstration: Stores, tmp_path: Path) -> None:
    StandIn.of(tmp_path).end()
    assert await demonstration.lost() == [QUEUE, DATABASE]
    await demonstration.accept(QUEUE, DATABASE)
    assert not (tmp_path / "postgres_stand_in/marks.json").exists()
    demonstration.lose(DATABASE)
    assert await demonstration.lost() == [DATABASE]


async def test_witnesses_of_an_earlier_version_are_left_out(stores: Stores) -> None:
    await stores.sell(1)
    stores.lose(QUEUE, keeping=2)
    stores.failing = dict.fromkeys((DATABASE, EXECUTORS), Unimplemented("old"))
    assert (await stores.verdict()).is_open


async def test_a_queue_without_a_leader_reports_what_the_others_know(stores: Stores) -> None:
    await stores.sell(1)
    stores.lose(QUEUE)
    stores.queue.consensus.become(leader_id=None, ready=False)
    assert await stores.verdict(without_leader=True) == pb.Verdict(unreachable=[QUEUE])
    stores.lose(DATABASE)
    (finding,) = (await stores.verdict(without_leader=True)).findings
    assert finding.cause == Containing("database is empty", "PostgreSQL")


async def test_an_announced_loss_stops_the_next_leader_although_no_witness_knows_the_lost_order(stores: Stores) -> None:
    await stores.sell(1)
    with postgresql_down(), pytest.raises(FailedPrecondition, match="PostgreSQL must work first"):
        await stores.announce()
    assert await stores.lost() == []
    unwitnessed = (await stores.propose(words.enqueue(2))).record.position
    await stores.announce()
    stores.lose(QUEUE, keeping=2)
    with pytest.raises(HaltedError, match="may have lost its latest orders"):
        await stores.sell(3)
    await stores.accept(QUEUE)
    assert await stores.sell(3) > unwitnessed


async def test_an_announced_loss_leaves_a_lost_database_unchanged(stores: Stores) -> None:
    await stores.sell(1)
    stores.lose(DATABASE)
    await stores.announce()
    assert (stores.primary.commands, await stores.lost()) == ([], [QUEUE, DATABASE])
    with pytest.raises(FailedPrecondition, match="may have lost its latest orders"):
        await stores.accept(DATABASE)
    await stores.accept(QUEUE, DATABASE)
    assert await stores.sell(2) > SKIPPED_INDEXES


@pytest.mark.parametrize("has_postgresql", [True, False])
async def test_an_announced_loss_holds_while_the_database_is_unreachable(stores: Stores, has_postgresql: bool) -> None:
    await stores.sell(1)
    await stores.announce()
    # The survivor has not restarted, and wins the election.
    stores.queue.consensus.become()
    stores.failing = {DATABASE: Unavailable("down")}
    with contextlib.nullcontext() if has_postgresql else postgresql_down():
        assert not (await stores.verdict()).is_open


async def test_a_new_leader_needs_only_one_of_the_database_and_postgresql_and_only_once(stores: Stores) -> None:
    stores.queue.consensus.become()
    stores.failing = {DATABASE: Unavailable("down")}
    assert (await stores.verdict()).is_open
    with postgresql_down():
        assert (await stores.verdict()).is_open


async def test_without_postgresql_a_lost_database_cannot_hide_an_announced_loss(stores: Stores) -> None:
    await stores.sell(1)
    unwitnessed = (await stores.propose(words.enqueue(2))).record.position
    stores.lose(QUEUE, keeping=2)
    stores.lose(DATABASE)
    stores.check.postgres = None
    await stores.announce()
    await stores.accept(DATABASE)
    assert await stores.sell(3) > unwitnessed


async def test_bully_elections_do_not_hide_an_older_copy_of_the_database(stores: Stores) -> None:
    await stores.write(Seed({"price:Book A": 999}))
    await stores.verdict()
    stores.database.restore(stores.database.snapshot())
    assert await stores.lost() == []
    stores.lose(DATABASE, keeping=2)
    await stores.write(RaiseEpoch(0, "order_executor_3", "restarted"))
    assert await stores.lost() == [DATABASE]
    await stores.accept(DATABASE)
    assert await stores.lost() == []


async def test_no_other_service_can_claim_to_take_orders(stores: Stores) -> None:
    async def stops_the_shop(service: str) -> bool:
        context = mock.Mock(caller=Identity(service, service))
        with contextlib.suppress(PermissionDenied):
            await stores.servicer.CrossCheck(pb.CrossCheckRequest(key="second", takes_orders=True), context)
        return stores.check.is_stopped()

    assert not await stops_the_shop("back_office")
    assert await stops_the_shop("orchestrator")


async def test_without_the_queue_only_a_store_with_data_continues() -> None:
    queue = mock.Mock(**{"unary_unary.return_value": mock.AsyncMock(side_effect=Unavailable("down"))})
    await gate_of_store(queue, DATABASE, lambda: False).enter(1)
    with pytest.raises(HaltedError, match="cannot start without the order queue"):
        await gate_of_store(queue, DATABASE, lambda: True).enter(1)


async def test_a_leader_that_is_deposed_during_a_recovery_does_not_deny_it(stores: Stores) -> None:
    await stores.sell(1)
    stores.lose(QUEUE)
    deposed = mock.patch.object(stores.servicer, "_adopt", side_effect=NotLeaderError(None, None))
    with deposed, pytest.raises(Unavailable) as raised:
        await stores.accept(QUEUE)
    assert stores.queue.machine.skipped
    assert raised.value.outcome_unknown
