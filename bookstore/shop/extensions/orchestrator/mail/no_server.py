"""What an orchestrator without a mail server does with the outbox."""

from collections.abc import Callable
from typing import Final

from bookstore.shop.extensions.orchestrator.mail.outbox import STATUS_INTERVAL_S, OutboxClient
from bookstore.shop.rules.record.mail import MailState
from utils.observe.logging import get_logger
from utils.pb.outbox_pb2 import ReportMailerRequest
from utils.rpc.errors import ServiceError
from utils.runtime.retries import keep_running, repeat
from utils.settings.schema import ShopSettings

log = get_logger()

NO_SERVER: Final = (
    "Email is not being sent, because SMTP_URL is not set. Run `bookstore secrets set SMTP_URL`. "
    "Messages wait for up to seven days. If the shop should send no email, set SMTP_URL to off."
)
_SETTINGS_INTERVAL_S: Final = 0.25


async def keep_reporting(outbox: OutboxClient, settings: Callable[[], ShopSettings | None], problem: str) -> None:
    """Reports only while the shop is live, because a demonstration shop needs no email."""

    async def report() -> float:
        if (known := settings()) and known.is_live:
            await outbox.report_status(ReportMailerRequest(is_checked=True, problem=problem))
        return STATUS_INTERVAL_S if known else _SETTINGS_INTERVAL_S

    await keep_running(repeat, "reporting that no email is sent", report, every_s=STATUS_INTERVAL_S)


async def keep_skipping(outbox: OutboxClient) -> None:
    """Empties the outbox of a shop that has switched email off, so that the owner is not warned of late messages."""

    async def skip_next() -> float:
        for mail in await outbox.take():
            log.info("email skipped", order_id=mail.record.order_id, mail=mail.number, why="SMTP_URL is off")
            await outbox.report(mail, MailState.SKIPPED)
        # `take` is a long poll, so only a failure needs a pause.
        return 0

    await keep_running(repeat, "skipping email", skip_next, every_s=STATUS_INTERVAL_S, survives=ServiceError)
