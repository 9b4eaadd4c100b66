"""What `up` and `status` say about a live shop's Stripe account, mail server and backups."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Any, Final, NamedTuple

from bookstore.launcher.state import SystemState
from bookstore.launcher.system import HOST, PAYMENT
from bookstore.shop.checks import providers
from utils.db_client.client import DatabaseClient
from utils.pb.archive_pb2 import CheckArchiveRequest
from utils.pb.archive_pb2_grpc import ArchiveServiceStub
from utils.pb.outbox_pb2_grpc import OutboxServiceStub
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError
from utils.settings import stored
from utils.storage.formats import FormatTooNewError

INTERVAL_S: Final = 5.0
_TIMEOUT_S: Final = 3.0


class Warnings(NamedTuple):
    found: list[str]
    # False if a service was unavailable, so that warnings may be missing.
    is_complete: bool = True


async def current_warnings(system: SystemState, *, fresh: bool) -> Warnings:
    """Only a `fresh` check may cost a request to Stripe."""
    found: list[str] = []

    def addresses(cluster: str) -> list[str]:
        return [f"{HOST}:{system.process(node).port}" for node in system.nodes(cluster)]

    try:
        async with contextlib.aclosing(DatabaseClient(addresses("db_node"))) as database:
            entries = await database.read_all(stored.PREFIX, timeout_s=_TIMEOUT_S)
        settings = stored.decode({entry.key: entry.value for entry in entries})
        if not settings.is_live:
            return Warnings([])
        request = providers.card_request(settings.currency, fresh=fresh)
        found += await providers.card_problems(addresses(PAYMENT), request) if settings.stripe else []
        queue: Any = ClusterChannel(addresses("order_queue"))
        async with contextlib.aclosing(queue):
            found += await providers.mail_problems(OutboxServiceStub(queue), is_live=True)
            archive: Any = ArchiveServiceStub(queue)
            if problem := (await archive.CheckArchive(CheckArchiveRequest(), timeout=_TIMEOUT_S)).backup_problem:
                found.append(problem)
    except (ServiceError, FormatTooNewError, ValueError):
        return Warnings(found, is_complete=False)
    return Warnings(found)


async def news(system: SystemState) -> AsyncIterator[str]:
    """Yields each warning when it appears, and a line when the last one has gone."""
    shown: list[str] = []
    while True:
        found, is_complete = await current_warnings(system, fresh=False)
        new = [text for text in found if text not in shown]
        for text in new:
            yield f"Warning: {text}"
        if is_complete and shown and not found:
            yield "The problems above are resolved."
        shown = found if is_complete else shown + new
        await asyncio.sleep(INTERVAL_S)
