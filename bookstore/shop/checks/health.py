"""What endangers the shop: services, Stripe or email that fail, an old backup or certificate, and lost orders."""

import asyncio
import re
import time
from collections.abc import Awaitable
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from typing import Final, Literal

import msgspec

from bookstore.operation import servers
from bookstore.operation.advice import Advice, advise
from bookstore.operation.dates import is_future
from bookstore.shop.checks import closed_shop, providers
from bookstore.shop.checks.dates import future_dates
from bookstore.shop.connection import Shop
from bookstore.shop.errors import ShopError
from utils.catalogue.covers import ALL_COVERS
from utils.cluster.node_status import ask_each, is_serving
from utils.cluster.topology import split_addresses
from utils.config import variable
from utils.pb.archive_pb2 import CheckArchiveRequest, CheckArchiveResponse
from utils.rpc.errors import ServiceError
from utils.rpc.replicas import DNS_PREFIX
from utils.rpc.transport import own_credentials
from utils.runtime.tasks import background
from utils.settings.schema import ShopSettings

# A daily backup may be late by a day before the owner is told.
BACKUP_DAYS_MAX: Final = 2
_DAY_MS: Final = 86_400_000
_PROBE_TIMEOUT_S: Final = 2.0


@dataclass(frozen=True, kw_only=True)
class Nodes:
    """The processes to check, as host:port or dns:///name:port. `utils.config.from_environment` can read them."""

    database: tuple[str, ...] = variable("DB_NODES", default=())
    queue: tuple[str, ...] = variable("ORDER_QUEUE", default=())
    executors: tuple[str, ...] = variable("ORDER_EXECUTOR", default=())
    payment: tuple[str, ...] = variable("PAYMENT_SERVICE", default=())
    verification: tuple[str, ...] = variable("TRANSACTION_VERIFICATION", default=())
    fraud_detection: tuple[str, ...] = variable("FRAUD_DETECTION", default=())
    suggestions: tuple[str, ...] = variable("SUGGESTIONS", default=())


# For each field of Nodes: what the owner calls the service, and what happens without it.
_SERVICES: Final = {
    "database": ("inventory", "Orders wait, and books cannot be changed."),
    "queue": ("order storage", "Customers cannot order."),
    "executors": ("order processing", "New orders wait."),
    "payment": ("payment service", "Payments and refunds wait."),
    "verification": ("order check", "Customers cannot order."),
    "fraud_detection": ("fraud check", "Customers cannot order."),
    "suggestions": ("search service", "Customers can order, but see no covers or recommendations."),
}
# The name of the cluster that a field of Nodes lists.
_CLUSTERS: Final = {"database": "db_node", "queue": "order_queue", "executors": "order_executor", "payment": "payment"}


class HealthProblem(msgspec.Struct, frozen=True):
    kind: Literal["node", "backup", "records", "cards", "email", "orders"]
    text: str
    # Needed only if more than the numbers in the first clause of `text` can change while the problem lasts.
    topic: str = ""
    # True if other problems cannot be found meanwhile.
    hides_others: bool = False

    @property
    def identity(self) -> str:
        """What stays the same while the problem lasts, although its counts, dates and causes may change."""
        first_clause = re.split(r"[.,:;] ", self.text)[0]
        return self.topic or re.sub(r"\b[0-9a-f]{32}\b|\d[\d,]*", "#", first_clause)


def problems(
    shop: Shop, nodes: Nodes, settings: ShopSettings | None = None, *, fresh: bool = True
) -> list[HealthProblem]:
    """Returns what the owner should know, within a few seconds. A service that does not respond is such a problem.

    Stripe and the mail server are checked only if `settings` are given. Without `fresh`, Stripe gets a request only if
    the last one has failed.
    """

    async def ask_all() -> list[HealthProblem]:
        clusters = {name: split_addresses(",".join(getattr(nodes, field))) for field, name in _CLUSTERS.items()}
        advising = advise(clusters, credentials=shop.credentials, about_queue=future_dates)
        async with background(advising) as (advised,):
            checks = [_service_problems(shop, nodes, field, advised) for field in _SERVICES]
            if settings:
                checks += [_card_problems(shop, nodes, settings, fresh=fresh), _mail_problems(shop, nodes, settings)]
            checks += [_archive_problems(shop), _cover_problems(shop, nodes.suggestions)]
            others = [problem for found in await asyncio.gather(*checks) for problem in found]
            return [*(HealthProblem("node", advice.text, advice.topic) for advice in await advised), *others]

    closed = [HealthProblem("orders", text) for text in closed_shop.reasons(settings)] if settings else []
    return closed + shop.run(ask_all) + _certificate_problems(shop)


def last_backup_ms(shop: Shop) -> int:
    """Returns when the last backup finished, in Unix milliseconds, or 0 if none is recorded or it is in the future."""
    return last_backup(shop)[0]


def last_backup(shop: Shop) -> tuple[int, str]:
    """Returns the time as `last_backup_ms` does, and the path of the file, which is empty if it is not recorded."""
    status = shop.run(shop.archive.CheckArchive, CheckArchiveRequest(), timeout=_PROBE_TIMEOUT_S)
    return (0, "") if is_future(status.last_backup_ms) else (status.last_backup_ms, status.backup_location)


def archive_problems(status: CheckArchiveResponse) -> list[HealthProblem]:
    found = []
    if status.missing:
        text = f"The order history has lost {_orders(status.missing)}. Restore the history from your last backup."
        found.append(HealthProblem("records", text, topic="lost orders"))
    if status.unprotected:
        text = f"Only one disk has the history of {_orders(status.unprotected)}. Make a backup now."
        found.append(HealthProblem("records", text, topic="unprotected orders"))
    if status.backup_problem:
        found.append(HealthProblem("backup", status.backup_problem, topic="failed backup"))
    days = int(time.time() * 1_000 - status.last_backup_ms) // _DAY_MS
    # A demonstration shop that was never backed up has nothing to lose.
    if not status.last_backup_ms and status.is_live:
        found.append(HealthProblem("backup", "The shop has no backup yet."))
    elif status.last_backup_ms and days >= BACKUP_DAYS_MAX:
        found.append(HealthProblem("backup", f"The last backup is {days} days old."))
    return found


def _orders(count: int) -> str:
    return "1 older order" if count == 1 else f"{count:,} older orders"


def _certificate_problems(shop: Shop) -> list[HealthProblem]:
    """One authority renews all certificates, so this process's own stands for the others."""
    certificate = (shop.credentials or own_credentials()).certificate
    if certificate is None or not certificate.is_overdue(datetime.now(UTC)):
        return []
    end = f"{certificate.not_after:%Y-%m-%d %H:%M} UTC"
    text = f"Internal certificates are not being renewed, so the shop will stop at {end}. Check the authority's log."
    return [HealthProblem("node", text)]


async def _card_problems(shop: Shop, nodes: Nodes, settings: ShopSettings, *, fresh: bool) -> list[HealthProblem]:
    if not settings.stripe:
        return []
    payment = [
        address for address in await servers.resolved_addresses(nodes.payment) if not address.startswith(DNS_PREFIX)
    ]
    request = providers.card_request(settings.currency, fresh=fresh)
    found = await providers.card_problems(payment, request, shop.credentials)
    return [HealthProblem("cards", text, topic="Stripe") for text in found]


async def _mail_problems(shop: Shop, nodes: Nodes, settings: ShopSettings) -> list[HealthProblem]:
    try:
        found = await providers.mail_problems(shop.outbox, is_live=settings.is_live) if nodes.queue else []
    except ServiceError:
        text = "Email cannot be checked, because the order storage is not responding."
        return [HealthProblem("email", text, hides_others=True)]
    return [HealthProblem("email", text) for text in found]


async def _archive_problems(shop: Shop) -> list[HealthProblem]:
    try:
        return archive_problems(await shop.archive.CheckArchive(CheckArchiveRequest(), timeout=_PROBE_TIMEOUT_S))
    except (ServiceError, ShopError):
        text = "The order history is unavailable, so the last backup cannot be checked."
        return [HealthProblem("records", text, hides_others=True)]


async def _cover_problems(shop: Shop, entries: tuple[str, ...]) -> list[HealthProblem]:
    resolved = [address for address in await servers.resolved_addresses(entries) if not address.startswith(DNS_PREFIX)]
    has_all_covers = partial(is_serving, part=ALL_COVERS, timeout_s=_PROBE_TIMEOUT_S)
    # A process that does not respond, or has not checked its covers yet, yields an error.
    if False not in await ask_each(resolved, has_all_covers, shop.credentials):
        return []
    return [
        HealthProblem(
            "records", "Some cover images are lost. Restore them from your last backup, or upload them again."
        )
    ]


async def _service_problems(
    shop: Shop, nodes: Nodes, field: str, advised: Awaitable[list[Advice]]
) -> list[HealthProblem]:
    name, effect = _SERVICES[field]
    addresses = await servers.resolved_addresses(getattr(nodes, field))
    states = await servers.states_of(addresses, shop.credentials, timeout_s=_PROBE_TIMEOUT_S)
    if all(state is servers.State.SERVING for state in states.values()):
        return []
    if servers.State.SERVING not in states.values():
        text = servers.about_outage(name, states, effect)
        # An outage stays the same fault while its servers change between late and down.
        return [HealthProblem("node", text, topic=f"The {name} is down", hides_others=True)]
    if any(advice.cluster == _CLUSTERS.get(field) for advice in await advised):
        # The advice names these servers, and says why they do not count.
        return []
    text = servers.about_some(name, states, is_cluster=field in _CLUSTERS)
    return [HealthProblem("node", text, topic=f"servers for {name}")]
