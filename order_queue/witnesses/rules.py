"""Decides from the stores' marks which of them is missing or behind. This module does no I/O.

A store is accused only of lacking something that it had before the other store learned of it. So the queue's latest
approved order is chosen before the marks are read, and the queue's state is compared with them afterwards.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial

import msgspec
from msgspec.structs import asdict, replace

from order_queue.machine import QueueMachine
from utils.cluster.witnesses import KEY, NAMES, POSTGRES
from utils.domain.order_number import order_number
from utils.domain.shop_identity import ShopIdentity
from utils.identity.permissions import DB_NODE, ORDER_EXECUTOR, ORDER_QUEUE, PAYMENT
from utils.pb.witness_pb2 import Finding, KnownOrder, Marks
from utils.rpc.skipped_orders import SkippedOrders

# The marks of the stores that have responded, by store.
Heard = Mapping[str, Marks]


class _Note(msgspec.Struct):
    """PostgreSQL keeps this in the identity's JSON. Release 1.0 overwrites that, and so leaves no outdated note."""

    database_writes: int = 0


def with_note(identity: ShopIdentity, database_writes: int) -> str:
    """Returns PostgreSQL's copy of the identity."""
    return msgspec.json.encode(asdict(identity) | asdict(_Note(database_writes))).decode()


def noted_writes(postgres: Marks) -> int:
    return msgspec.json.decode(postgres.identity or "{}", type=_Note).database_writes


def postgres_knows_shop(heard: Heard) -> bool:
    """Whether PostgreSQL has responded with the shop's identity. It then knows of any recovery of the queue."""
    own = identity_in(heard, POSTGRES)
    return own.version > 0 and own.shop_id == identity_of(heard).shop_id


def identity_in(heard: Heard, store: str) -> ShopIdentity:
    text = heard[store].identity if store in heard else ""
    return msgspec.json.decode(text, type=ShopIdentity) if text else ShopIdentity()


def identity_of(heard: Heard) -> ShopIdentity:
    """Returns the newer copy. If they are of two shops, the database's is right only if the queue agrees with it."""
    database = identity_in(heard, DB_NODE)
    postgres = identity_in(heard, POSTGRES)
    if _are_of_two_shops(heard):
        return database if not heard[DB_NODE].is_behind else postgres
    newer = postgres if postgres.version > database.version else database
    return replace(newer, format_level=max(database.format_level, postgres.format_level))


def is_same_version(one: ShopIdentity, other: ShopIdentity) -> bool:
    """Whether the two differ at most in their format level.

    A new version outdates PostgreSQL's marks, which could hide a loss. The level only rises, so it needs none.
    """
    return replace(one, format_level=other.format_level) == other


def lacks(queue: QueueMachine, order: KnownOrder) -> bool:
    """Whether the queue lacks the order, or has it in an older state."""
    if not order.changed_index:
        # Any state will do, so the record need not be decoded.
        return not (queue.is_pending(order.order_id) or queue.has_completed(order.order_id))
    record = queue.record(order.order_id)
    return not queue.is_evicted(order.order_id) if record is None else record.changed_index < order.changed_index


def unlisted_commit(heard: Heard, queue: QueueMachine) -> KnownOrder | None:
    """Returns the oldest pending order that a participant has committed, and that the executors have not listed."""
    listed = {order.order_id for order in heard[ORDER_EXECUTOR].orders}
    known = [order for store in (DB_NODE, PAYMENT) if store in heard for order in heard[store].orders]
    unlisted = (order for order in known if order.is_committed and order.order_id not in listed)
    return min(
        _those(lambda order: queue.is_pending(order.order_id), unlisted), key=lambda order: order.position, default=None
    )


def find(heard: Heard, queue: QueueMachine, last_applied: int) -> list[Finding]:
    """Returns at most one finding for each store. `last_applied` includes `QueueMachine.skipped`."""
    if _are_of_two_shops(heard):
        if not heard[DB_NODE].is_behind and all(lacks(queue, order) for order in heard[POSTGRES].orders):
            return [Finding(store=POSTGRES, witness=DB_NODE, cause="PostgreSQL has the data of another shop.")]
        return [Finding(store=DB_NODE, witness=POSTGRES, cause="The database has the data of another shop.")]
    suspects = (_about_queue(heard, queue, last_applied), about_database(heard), _about_executors(heard))
    return [finding for findings in suspects if (finding := next(findings, None)) is not None]


def about_key(identity: ShopIdentity, key: str) -> list[Finding]:
    if not key or identity.key in ("", key):
        return []
    cause = f"The secret {KEY} is not this shop's: it was lost or replaced."
    return [Finding(store=KEY, witness=DB_NODE, cause=cause)]


def about_database(heard: Heard) -> Iterator[Finding]:
    if (marks := heard.get(DB_NODE)) is None:
        return
    lost = "The database is empty" if marks.is_empty else "The database has lost its latest changes"
    own = identity_in(heard, DB_NODE)
    witnessed = identity_in(heard, POSTGRES)
    if marks.is_behind:
        yield Finding(store=DB_NODE, witness=ORDER_QUEUE, cause=f"{lost}, but the order queue has sold its books.")
    # An accepted loss raises the version, which outdates PostgreSQL's mark.
    noted = heard[POSTGRES] if witnessed.version and witnessed.version == own.version else Marks()
    lacks_entries = noted.database_index > (marks.database_index or marks.last_applied)
    # Elections, also those of Bully, add entries to an old copy before it is compared.
    lacks_writes = 0 < marks.writes < noted_writes(noted)
    if witnessed.version > own.version or lacks_entries or lacks_writes:
        yield Finding(store=DB_NODE, witness=POSTGRES, cause=f"{lost}, but PostgreSQL knows that it had more.")


def is_first_start(heard: Heard, queue: QueueMachine) -> bool:
    """Whether an empty store may be new. That is certain only when every witness has been heard."""
    is_empty = queue.last_command == 0 or (DB_NODE in heard and heard[DB_NODE].is_empty)
    return is_empty and not identity_of(heard).version


def _those(condition: Callable[[KnownOrder], bool], orders: Iterable[KnownOrder]) -> list[KnownOrder]:
    """An order that meets a bug is no evidence of a loss, and must not keep the shop from opening."""
    skipped = SkippedOrders(ORDER_QUEUE)
    return [order for order in orders if skipped.matches(condition, order)]


def _are_of_two_shops(heard: Heard) -> bool:
    return len({identity_in(heard, store).shop_id for store in (DB_NODE, POSTGRES)} - {""}) > 1


def _about_queue(heard: Heard, queue: QueueMachine, last_applied: int) -> Iterator[Finding]:
    identity = identity_of(heard)
    accepted = identity.accepted.get(ORDER_QUEUE, 0)
    # Each election adds an entry to the log, so a stopped queue's `last_applied` may pass a mark.
    last_command = last_applied if queue.last_command is None else queue.last_command
    lost = "The order queue is empty" if queue.last_command == 0 else "The order queue has lost its latest changes"
    for store, marks in heard.items():
        recent = (it for it in marks.orders if max(it.position, it.changed_index) > accepted)
        lacking = _those(partial(lacks, queue), recent)
        if lacking:
            number = order_number(max(order.position for order in lacking))
            yield Finding(store=ORDER_QUEUE, witness=store, cause=f"{lost}, but {NAMES[store]} has order {number}.")
    for store, marks in heard.items():
        reached = max(marks.queue_index, identity_in(heard, store).accepted.get(ORDER_QUEUE, 0))
        if reached > last_command or marks.finished_below > last_applied + 1:
            yield Finding(store=ORDER_QUEUE, witness=store, cause=f"{lost}, but {NAMES[store]} knows that it had more.")
    for store in (DB_NODE, POSTGRES):
        copy = identity_in(heard, store)
        if copy.is_queue_recovering and copy.version == identity.version:
            cause = "The order queue may have lost its latest orders, because a majority of its nodes lost their data."
            yield Finding(store=ORDER_QUEUE, witness=store, cause=cause)


def _about_executors(heard: Heard) -> Iterator[Finding]:
    marks = heard.get(ORDER_EXECUTOR)
    # The owner may switch to another kind of election, which begins with an empty log.
    if marks is not None and marks.is_behind and marks.election == identity_of(heard).election:
        cause = "The executors' decision log is empty or has lost its latest entries, which the order queue has seen."
        yield Finding(store=ORDER_EXECUTOR, witness=ORDER_QUEUE, cause=cause)
