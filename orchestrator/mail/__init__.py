"""Sends the email that waits in the queue's outbox (docs/email.md)."""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from orchestrator.mail.smtp_url import parse_smtp_url
from utils.domain.settings import ShopSettings
from utils.rpc.blocking import BlockingRuntime
from utils.sealing import Sealer

if TYPE_CHECKING:
    from orchestrator.mail.mailer import Mailer


def start_mailer(
    runtime: BlockingRuntime,
    queue_addresses: Sequence[str],
    smtp_url: str,
    sealer: Sealer,
    settings: Callable[[], ShopSettings | None],
) -> "Mailer":
    """Sends mail in the background until the result is closed. Raises ConfigError if `smtp_url` is invalid.

    `settings` must not block. It returns None while the settings are unknown, and no mail is sent meanwhile.
    """
    from orchestrator.mail.mailer import Mailer  # noqa: PLC0415 - a shop without email does not load its libraries

    return Mailer(runtime, queue_addresses, parse_smtp_url(smtp_url), sealer, settings)
