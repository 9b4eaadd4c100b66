"""Captures every store as a backup does, and loads it as a restored node would."""

from collections.abc import Callable
from typing import Any, Final

from bookstore.backup.cut import download
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from db_node.database_machine import DatabaseMachine
from payment.payment_machine import PaymentMachine
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.world.system import DATABASE, EXECUTORS, PAYMENT, QUEUE
from utils.pb.backup_pb2 import CaptureStateRequest
from utils.pb.backup_pb2_grpc import BackupServiceStub
from utils.two_phase_commit.decision_log import DecisionLog

_TIMEOUT_S: Final = 10.0
_MACHINES: Final[dict[str, Callable[[], Any]]] = {QUEUE: ShopMachine, EXECUTORS: DecisionLog, DATABASE: DatabaseMachine}


async def check_backup(shop: SimulatedShop) -> None:
    """Raises whatever the capture or the restore raises."""
    for cluster, new_machine in _MACHINES.items():
        machine = new_machine()
        machine.restore(await _captured(shop, cluster))
        _decode_everything(machine)
    payment = PaymentMachine()
    try:
        payment.journal.load(_without_write_ahead_log(await _captured(shop, PAYMENT)))
        _decode_everything(payment)
    finally:
        payment.journal.close()


async def _captured(shop: SimulatedShop, cluster: str) -> bytes:
    async with shop.stub(BackupServiceStub, cluster) as stub:
        capture = await stub.CaptureState(CaptureStateRequest(), timeout=_TIMEOUT_S)
        return b"".join([piece async for piece in download(stub, capture, cluster)])


def _without_write_ahead_log(journal: bytes) -> bytes:
    """SQLite opens a file in memory only if these two bytes of its header say so."""
    return journal[:18] + b"\1\1" + journal[20:]


def _decode_everything(machine: Any) -> None:
    """A store may decode a record only when it is read."""
    list(machine.contents())
