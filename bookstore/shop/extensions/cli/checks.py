"""What `status` and `up` say about the accounts, and about a live shop's Stripe account, email and backups."""

import contextlib
from collections.abc import Callable
from typing import Final

from bookstore.cli.checks import Checks, Warnings
from bookstore.operation.clusters import FormatCommand
from bookstore.shop.checks import closed_shop, dates, providers
from utils.cluster.topology import PAYMENT
from utils.db_client.client import DatabaseClient
from utils.etcd.config import OPEN_ETCD
from utils.pb.archive_pb2 import CheckArchiveRequest
from utils.pb.archive_pb2_grpc import ArchiveServiceStub
from utils.pb.outbox_pb2_grpc import OutboxServiceStub
from utils.rpc.channel import StubChannel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError
from utils.settings import stored
from utils.storage.formats import FormatTooNewError

_TIMEOUT_S: Final = 3.0


class ShopChecks(Checks):
    async def about_queue(self, queue: StubChannel, command: FormatCommand, timeout_s: float) -> list[str]:
        return await dates.future_dates(queue, command, timeout_s)

    async def about_live_shop(
        self, addresses_of: Callable[[str], list[str]], *, fresh: bool, is_etcd_open: bool = False
    ) -> Warnings:
        found: list[str] = []
        try:
            async with contextlib.aclosing(DatabaseClient(addresses_of("db_node"))) as database:
                entries = await database.read_all(stored.PREFIX, timeout_s=_TIMEOUT_S)
            settings = stored.decode({entry.key: entry.value for entry in entries})
            if not settings.is_live:
                return Warnings(found)
            found += closed_shop.reasons(settings)
            if is_etcd_open:
                found.append(OPEN_ETCD)
            request = providers.card_request(settings.currency, fresh=fresh)
            found += await providers.card_problems(addresses_of(PAYMENT), request) if settings.stripe else []
            queue = ClusterChannel(addresses_of("order_queue"))
            async with contextlib.aclosing(queue):
                found += await providers.mail_problems(OutboxServiceStub(queue), is_live=True)
                archive = ArchiveServiceStub(queue)
                if problem := (await archive.CheckArchive(CheckArchiveRequest(), timeout=_TIMEOUT_S)).backup_problem:
                    found.append(problem)
        except (ServiceError, FormatTooNewError, ValueError):
            return Warnings(found, is_complete=False)
        return Warnings(found)
