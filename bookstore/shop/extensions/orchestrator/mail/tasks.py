"""Starts and stops the background tasks that send email."""

import hmac
from collections.abc import Callable, Coroutine, Sequence
from typing import TYPE_CHECKING, Any

from bookstore.shop.extensions.orchestrator.mail import no_server
from bookstore.shop.extensions.orchestrator.mail.outbox import OutboxClient
from bookstore.shop.extensions.orchestrator.order_links import OrderLinks
from bookstore.shop.rules.record.withdrawal import Statement
from orchestrator.clients.runtime_tasks import RuntimeTasks
from utils.api.smtp_url import is_off, parse_smtp_url
from utils.identity.permissions import ORCHESTRATOR
from utils.pb.outbox_pb2_grpc import OutboxServiceStub
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.cluster import ClusterChannel
from utils.rpc.detours import Origin
from utils.settings.schema import ShopSettings
from utils.storage.sealing import Sealer

if TYPE_CHECKING:
    from bookstore.shop.extensions.orchestrator.mail.mailer import Mailer

_Loops = list[Coroutine[Any, Any, None]]


class MailTasks:
    """Runs loops on the runtime's event loop until it is closed."""

    def __init__(self, runtime: BlockingRuntime, loops: _Loops, mailer: "Mailer | None" = None) -> None:
        self._mailer = mailer
        self._tasks = RuntimeTasks(runtime)
        for loop in loops:
            self._tasks.start(loop)

    def acknowledge(self, number: str, statement: Statement, at_ms: int, is_for_owner: bool = False) -> None:
        """Starts `Mailer.acknowledge`, if the shop sends email."""
        if mailer := self._mailer:
            self._tasks.start(mailer.acknowledge(number, statement, at_ms, is_for_owner=is_for_owner))

    def close(self) -> None:
        """Does not wait for the mail server. The queue hands an interrupted message out again."""
        self._tasks.close()


def start_mailer(
    runtime: BlockingRuntime,
    queue_addresses: Sequence[str],
    smtp_url: str,
    sealer: Sealer,
    settings: Callable[[], ShopSettings | None],
    *,
    key: str = "",
    back_office_url: str = "",
) -> MailTasks:
    """Sends mail in the background until the result is closed. Raises ConfigError if `smtp_url` is invalid.

    `settings` must not block. It returns None while the settings are unknown, and no mail is sent meanwhile. `key` is
    ORDER_ID_KEY. Without it, the queue could guess the password from the hash of `smtp_url`, and no order is linked.
    """
    account = hmac.new(key.encode(), f"mail account\0{smtp_url}".encode(), "sha256").hexdigest()[:32]
    queue = runtime.open(ClusterChannel, queue_addresses, origin=Origin(ORCHESTRATOR))
    outbox = OutboxClient(OutboxServiceStub(queue), account)

    if not smtp_url:
        return MailTasks(runtime, [no_server.keep_reporting(outbox, settings, no_server.NO_SERVER)])
    if is_off(smtp_url):
        return MailTasks(runtime, [no_server.keep_reporting(outbox, settings, ""), no_server.keep_skipping(outbox)])
    from bookstore.shop.extensions.orchestrator.mail.mailer import Mailer  # noqa: PLC0415 - a shop without email does not load its libraries
    from bookstore.shop.extensions.orchestrator.mail.message import Composer  # noqa: PLC0415

    composer = Composer(parse_smtp_url(smtp_url), sealer, back_office_url, OrderLinks(key) if key else None)
    mailer = Mailer(outbox, composer, settings)
    return MailTasks(runtime, mailer.loops(), mailer)
