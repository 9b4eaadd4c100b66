"""Finds the dates that a clock which ran ahead has left in the shop (docs/operate/runbook.md)."""

import contextlib
from collections.abc import Callable
from typing import Final

from bookstore.operation.dates import horizon_ms, in_utc, is_future
from bookstore.shop.rules.accounts.ledger import entries_of
from bookstore.shop.rules.convert import order_record_from_proto
from utils.pb.archive_pb2 import CheckArchiveRequest
from utils.pb.archive_pb2_grpc import ArchiveServiceStub
from utils.pb.fulfilment_pb2 import ListOrdersRequest, ListOrdersResponse
from utils.pb.fulfilment_pb2_grpc import FulfilmentServiceStub
from utils.rpc.channel import StubChannel
from utils.rpc.errors import ServiceError

_DOCUMENTS_SHOWN: Final = 5


async def future_dates(queue: StubChannel, command: Callable[..., str], timeout_s: float) -> list[str]:
    """Returns warnings with their remedies. `queue` is a channel, and `command` formats a command of `bookstore`."""
    archive = ArchiveServiceStub(queue)
    fulfilment = FulfilmentServiceStub(queue)
    found = []
    # Other checks report that the queue or PostgreSQL is unavailable.
    with contextlib.suppress(ServiceError):
        status = await archive.CheckArchive(CheckArchiveRequest(), timeout=timeout_s)
        if is_future(status.closed_before_ms):
            found.append(
                f"The accounts are closed until {in_utc(status.closed_before_ms)}, so every new invoice gets that "
                f"date. Check the server's clock. Once it is right, run `{command('ledger', 'reopen')}`."
            )
        if is_future(status.last_backup_ms):
            found.append(
                f"The last backup is dated {in_utc(status.last_backup_ms)}, so its age is unknown. "
                "Check the server's clock. Once it is right, make a backup."
            )
        request = ListOrdersRequest(entries_from_ms=horizon_ms(), entries_before_ms=2**63 - 1)
        found += _about_entries(await fulfilment.ListOrders(request, timeout=timeout_s))
    return found


def _about_entries(page: ListOrdersResponse) -> list[str]:
    """Returns a warning if the page's orders have ledger entries with a future date."""
    entries = []
    for record in map(order_record_from_proto, page.orders):
        entries += [entry for entry in entries_of(record) if is_future(entry.at_ms)]
    if not entries:
        return []
    count = f"at least {len(entries):,}" if page.next else f"{len(entries):,}"
    latest = in_utc(max(entry.at_ms for entry in entries))
    documents = _documents_clause([entry.document for entry in entries if entry.document])
    text = (
        f"Entries in the accounts are dated in the future: {count}, up to {latest}{documents}. "
        "Check the server's clock. If it is right, tell your accountant: these dates cannot be changed, and a report "
        "or export has the entries only if it includes those days."
    )
    return [text]


def _documents_clause(numbers: list[str]) -> str:
    if not numbers:
        return ""
    listed = ", ".join(numbers[:_DOCUMENTS_SHOWN])
    if len(numbers) > _DOCUMENTS_SHOWN:
        listed += " and others"
    return f", with the documents {listed}"
