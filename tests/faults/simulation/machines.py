"""The state machine of a simulated node: a register, and the bookstore's real queue, database and decision log."""

import hashlib
import random
import zlib
from collections.abc import Callable
from typing import Any

import msgspec

from bookstore.shop.extensions.order_queue import commands as queue, log_format
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from db_node import database_machine as database
from db_node.database_machine import DatabaseMachine, encode as encode_for_database
from db_node.remembered_requests import RequestId
from order_queue import queue_commands
from utils.db_client.keys import stock_key
from utils.domain.order import PaymentInstrument, PaymentMethod, PricedItem, QueuedOrder, Reason
from utils.domain.order_result import OrderResult
from utils.two_phase_commit import decision_log as decisions
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.messages import Attempt, Decide, Decision

_FILLER_BYTES_MAX = 600
_ORDERS = 40
_TITLES = ("Learning Python", "Clean Code")
_BOUNDS = queue_commands.Bounds(pending_max=20, unrecorded_max=20)
_encoder = msgspec.msgpack.Encoder()


class Command(msgspec.Struct, frozen=True, array_like=True):
    """`number` is a unique id. `machine` selects one of the four state machines."""

    number: int
    machine: str
    data: bytes


class Applied(msgspec.Struct, frozen=True):
    """The result of a command: its index in the log, and the digest of the state after the command."""

    index: int
    digest: bytes


class _State(msgspec.Struct, array_like=True):
    digest: bytes
    register: int
    queue: bytes
    database: bytes
    decisions: bytes


_decode = msgspec.msgpack.Decoder(Command).decode


def decode(data: bytes) -> Command:
    return _decode(data)


class SimulatedMachine:
    """Combines the four state machines, and keeps a digest of all applied commands and their results."""

    def __init__(self, rng: random.Random, applied: Callable[[int, "SimulatedMachine"], None]) -> None:
        """Calls `applied(index, self)` after each command.

        After a snapshot is restored, the index in that call is 0.
        """
        self._rng = rng
        self._applied = applied
        self._register = 0
        self._queue = ShopMachine()
        self._database = DatabaseMachine()
        self._decisions = decisions.DecisionLog()
        self.digest = bytes(8)
        # Makes the snapshots large.
        self.padding_bytes = 0

    def apply(self, index: int, command: bytes) -> Applied:
        result = self._apply(index, decode(command))
        step = self.digest + index.to_bytes(8, "little") + command + _encoder.encode(result)
        self.digest = hashlib.blake2b(step, digest_size=8).digest()
        self._applied(index, self)
        return Applied(index, self.digest)

    def snapshot(self) -> bytes:
        """Adds random padding, so that two nodes produce different snapshots of the same state.

        A snapshot that mixes chunks from both nodes then fails the checksum.
        """
        state = self.state
        body = state + self._rng.randbytes(self._rng.randint(0, _FILLER_BYTES_MAX)) + bytes(self.padding_bytes)
        return len(state).to_bytes(4, "little") + body + zlib.crc32(body).to_bytes(4, "little")

    def restore(self, snapshot: bytes) -> None:
        """Raises AssertionError if the snapshot is corrupt."""
        length, body = int.from_bytes(snapshot[:4], "little"), snapshot[4:-4]
        whole = zlib.crc32(body).to_bytes(4, "little") == snapshot[-4:]
        assert whole, "the snapshot's checksum does not match"
        state = msgspec.msgpack.decode(body[:length], type=_State)
        self.digest, self._register = state.digest, state.register
        self._queue.restore(state.queue)
        self._database.restore(state.database)
        self._decisions.restore(state.decisions)
        self._applied(0, self)

    @property
    def state(self) -> bytes:
        """Returns the whole state. Equal states give equal bytes."""
        parts = (self._queue.snapshot(), self._database.snapshot(), self._decisions.snapshot())
        return _encoder.encode(_State(self.digest, self._register, *parts))

    def _apply(self, index: int, command: Command) -> Any:
        if command.machine == "queue":
            return self._queue.apply(index, command.data)
        if command.machine == "database":
            return self._database.apply(index, command.data)
        if command.machine == "decisions":
            return self._decisions.apply(index, command.data)
        before, self._register = self._register, command.number
        return before


class Commands:
    """Generates random client commands.

    The commands all refer to a small set of orders, books and keys, so that they often conflict.
    """

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        # The number and the total size of the commands so far. No log is larger.
        self.count = 0
        self.total_bytes = 0
        self._last_for_database: database.Command | None = None

    def next(self) -> tuple[int, bytes]:
        """Returns the number of a new command, and the command."""
        self.count += 1
        kind = self._rng.random()
        if kind < 0.4:
            command = Command(self.count, "register", b"." * self._rng.choice((0, 0, 10, 300)))
        elif kind < 0.6:
            command = Command(self.count, "queue", log_format.encode(self._for_queue()))
        elif kind < 0.7:
            command = Command(self.count, "decisions", decisions.encode(self._for_decisions()))
        else:
            # Sometimes a client retries its last request, with the same request id.
            if self._last_for_database is None or self._rng.random() < 0.9:
                self._last_for_database = self._for_database()
            command = Command(self.count, "database", encode_for_database(self._last_for_database))
        return self._encoded(command)

    def of_size(self, size_bytes: int) -> tuple[int, bytes]:
        """Like `next`, but the command has `size_bytes` of data."""
        self.count += 1
        return self._encoded(Command(self.count, "register", bytes(size_bytes)))

    def _encoded(self, command: Command) -> tuple[int, bytes]:
        data = _encoder.encode(command)
        self.total_bytes += len(data)
        return command.number, data

    def _for_queue(self) -> queue.Command:
        order_id = f"{self._rng.randrange(_ORDERS):032x}"
        kind = self._rng.random()
        if kind < 0.5:
            item = PricedItem(self._rng.choice(_TITLES), self._rng.randint(1, 5), 1_000)
            order = QueuedOrder(
                order_id=order_id,
                items=(item,),
                shipping_cents=500,
                amount_cents=500 + 1_000 * item.quantity,
                instrument=PaymentInstrument(PaymentMethod.CARD, brand="Visa", last_four="4242"),
            )
            return queue_commands.Enqueue(order, b"fingerprint", _BOUNDS)
        if kind < 0.6:
            return queue_commands.RecordRejection(
                order_id, b"fingerprint", (Reason("no_items", "There is nothing."),), 0, _BOUNDS
            )
        if kind < 0.9:
            return queue_commands.CompleteOrders(
                (OrderResult(order_id, self._rng.randint(1, 5), approved=True, confirmation_code="C"),)
            )
        return queue_commands.MarkRecorded(self.count)

    def _for_decisions(self) -> list[decisions.Command]:
        """Returns a random command for the decision log. An order's queue position equals its id."""
        position = self._rng.randrange(_ORDERS)
        order_id = f"{position:032x}"
        kind = self._rng.random()
        if kind < 0.6:
            attempt = Attempt(order_id, self._rng.randint(1, 3), self._rng.randint(1, 2))
            commit = self._rng.random() < 0.5
            reasons = () if commit else (Reason("no_items", "There is nothing."),)
            return [decisions.RecordDecision(OrderDecision(attempt, position, commit, reasons))]
        if kind < 0.95:
            return [decisions.RecordFinished(order_id)]
        return [decisions.PublishFinished(self._rng.randrange(_ORDERS // 4))]

    def _for_database(self) -> database.Command:
        title = self._rng.choice(_TITLES)
        request = RequestId(f"client {self._rng.randrange(3)}", self.count)
        attempt = Attempt(f"{self._rng.randrange(_ORDERS):032x}", self._rng.randint(1, 3), self._rng.randint(1, 2))
        kind = self._rng.random()
        if kind < 0.3:
            expected_version = self._rng.choice((None, None, self._rng.randint(0, 9)))
            return database.Write(stock_key(title), self._rng.randint(0, 30), expected_version, request)
        if kind < 0.5:
            return database.DecrementStock(title, self._rng.randint(1, 3), request)
        if kind < 0.75:
            copies = database.OrderedCopies(attempt, self.count, {title: self._rng.randint(1, 5)})
            return database.Prepare((copies,), 0)
        return Decide((Decision(attempt, commit=self._rng.random() < 0.5),))
