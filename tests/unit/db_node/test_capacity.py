"""The primary refuses what would not fit into the nodes' memory."""

import tracemalloc

import pytest

from db_node.database_machine import DatabaseMachine
from db_node.servicer import DatabaseServicer
from db_node.values import LoggedOperation
from tests.support.db_node.primary import Context, Primary
from utils.domain.movements import MovementCause
from utils.pb import database_pb2 as pb
from utils.rpc.errors import ResourceExhausted

# This limit leaves 2 MiB for the keys.
MEMORY_MIB = 153
LONG = "x" * 10_000


def books(count: int, text: str = LONG) -> dict[str, str]:
    return {f"book:{number}": text for number in range(count)}


async def transact(primary: Primary, values: dict[str, str], request_id: pb.RequestId | None = None) -> None:
    operations = [pb.Operation(key=key, put=pb.Value(text=text)) for key, text in values.items()]
    await limited(primary).Transact(pb.TransactRequest(operations=operations, request_id=request_id), Context())


def limited(primary: Primary) -> DatabaseServicer:
    return DatabaseServicer(primary.consensus, primary.db, primary.freshness, memory_mib=MEMORY_MIB)


async def test_a_write_that_does_not_fit_is_refused_until_there_is_room() -> None:
    primary = Primary()
    more = {f"book:new {number}": LONG for number in range(30)}
    await transact(primary, books(80))
    with pytest.raises(ResourceExhausted, match="raise DB_MEMORY_MIB"):
        await transact(primary, more)
    await transact(primary, books(80, "short"))
    await transact(primary, more)


async def test_a_database_above_its_limit_opens_whole_and_takes_small_writes_and_retries() -> None:
    primary = Primary()
    earlier = primary.request_id()
    await transact(primary, {"book:edited": LONG}, earlier)
    primary.db.keyspace.write_all({**books(200), "book:edited": ""})
    footprint = primary.db.keyspace.footprint
    primary.db.restore(primary.db.snapshot())
    assert primary.db.keyspace.footprint == footprint
    await transact(primary, {"book:edited": LONG}, earlier)
    await transact(primary, {"book:0": f"{LONG} removed", "settings:shop": LONG, "office:1:login": LONG})
    with pytest.raises(ResourceExhausted):
        await transact(primary, {"book:edited": LONG})


async def test_the_movements_of_many_books_need_room() -> None:
    primary = Primary()
    keys = [f"stock:{number}" for number in range(100)]
    primary.db.keyspace.transact([LoggedOperation(key, put=1) for key in keys], MovementCause())
    primary.db.keyspace.write_all(books(200))
    deliveries = [pb.Operation(key=key, add=1) for key in keys]
    await limited(primary).Transact(pb.TransactRequest(operations=deliveries[:1]), Context())
    with pytest.raises(ResourceExhausted):
        await limited(primary).Transact(pb.TransactRequest(operations=deliveries), Context())


def test_a_node_that_installs_a_snapshot_does_not_hold_two_states() -> None:
    machine = DatabaseMachine()
    machine.keyspace.write_all(books(10_000, "x" * 200))
    snapshot = machine.snapshot()
    tracemalloc.start()
    try:
        machine.restore(snapshot)
        one_state, _ = tracemalloc.get_traced_memory()
        machine.restore(snapshot)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < 1.5 * one_state
