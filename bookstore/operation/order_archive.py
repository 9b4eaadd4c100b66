"""Asks the queue about its orders in PostgreSQL, and tells it which of them a backup covers."""

from collections.abc import Sequence
from typing import Final

from bookstore.connection import ClusterConnection
from utils.pb.archive_pb2 import AcceptLossRequest, CheckArchiveRequest, CheckArchiveResponse, RecordBackupRequest

# The queue may have to write all its orders again.
_TIMEOUT_S: Final = 60.0


def check_archive(
    connection: ClusterConnection, *, thorough: bool = False, order_ids: Sequence[str] = ()
) -> CheckArchiveResponse:
    """Has the queue write again what PostgreSQL lacks. Returns what is still missing, and what a backup would cover."""
    request = CheckArchiveRequest(thorough=thorough, order_ids=order_ids)
    return connection.run(connection.archive.CheckArchive, request, timeout=_TIMEOUT_S)


def record_backup(connection: ClusterConnection, before: CheckArchiveResponse, location: str = "") -> None:
    """Records a finished backup. `before` is from a `check_archive` that returned before the backup began."""
    request = RecordBackupRequest(recorded_up_to=before.recorded_up_to, except_ids=before.except_ids, location=location)
    connection.run(connection.archive.RecordBackup, request, timeout=_TIMEOUT_S)


def accept_loss(connection: ClusterConnection, orders: int) -> None:
    """Stops reporting the orders that PostgreSQL has lost. Raises RefusedError if their number is not `orders`."""
    connection.run(connection.archive.AcceptLoss, AcceptLossRequest(orders=orders), timeout=_TIMEOUT_S)
