"""Turns an outbox entry, or a report of faults, into a MIME message.

The only header that a customer can influence is the address, which `mailbox` has checked.
"""

import email.policy
import hashlib
import re
import secrets
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from email.header import Header
from email.message import EmailMessage
from email.utils import format_datetime
from typing import Final

from bookstore.shop.extensions.orchestrator.mail.content import (
    Content,
    logo_id,
    render,
    render_acknowledgement,
    render_faults,
)
from bookstore.shop.extensions.orchestrator.order_links import OrderLinks
from bookstore.shop.rules.mail.queued_mail import is_current, withdrawal_of
from bookstore.shop.rules.record.mail import Mail, MailKind
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.rules.record.withdrawal import Statement, statement_owner
from utils.api.smtp_url import SmtpServer
from utils.domain.delivery import Delivery
from utils.domain.mailbox import mailbox
from utils.domain.order import Confidential
from utils.settings.schema import ShopSettings
from utils.storage.sealed_texts import open_texts
from utils.storage.sealing import Sealer

# Only a local mail server accepts this sender.
_LAST_RESORT_SENDER: Final = "bookstore@localhost"
# Headers are encoded here and written as they are. The standard library would decode any text that looks encoded.
_POLICY: Final = email.policy.SMTPUTF8.clone(cte_type="7bit", refold_source="none")
# The recipient and the address for replies.
_Parties = tuple[str, str | None]


class OutgoingMail(Confidential, frozen=True):
    sender: str
    recipient: str
    content: bytes


class SkippedError(Exception):
    """The message must not be sent. The text says why, and can be logged."""


class InvalidAddressError(SkippedError):
    """The recipient expects email, but gave an address to which none can be sent. The owner must correct it."""


def message_id(order_id: str, number: int) -> str:
    """The id hides the order id, which gives access to the order. It has no part that settings could change."""
    return f"<{hashlib.sha256(f'mail {order_id} {number}'.encode()).hexdigest()[:32]}@bookstore.invalid>"


@dataclass(frozen=True)
class Composer:
    server: SmtpServer
    sealer: Sealer
    back_office_url: str = ""
    links: OrderLinks | None = None

    def sender(self, settings: ShopSettings) -> str:
        return self.server.sender or mailbox(settings.email) or mailbox(self.server.username) or _LAST_RESORT_SENDER

    def compose(self, record: ShopRecord, number: int, settings: ShopSettings) -> OutgoingMail:
        """Builds the message `record.mails[number]`. Raises SkippedError or CannotOpenError."""
        mail = record.mails[number]
        if not is_current(record, number):
            raise SkippedError("the order has changed since")
        record = open_texts(record, self.sealer)
        delivery, statement = _personal_data(record, mail, self.sealer)
        contact = delivery.customer.contact if delivery else ""
        own = not (statement and statement.is_other_address) and mailbox(contact)
        customer = statement.email if statement and not own else contact
        parties = _parties(customer, settings, is_for_owner=mail.kind.is_for_owner)
        if (withdrawal := withdrawal_of(record, mail)) and statement and not (own or mail.kind.is_for_owner):
            content = render_acknowledgement(record.number, statement, withdrawal.at_ms, settings)
        else:
            content = render(
                record, number, delivery, settings, self.back_office_url, links=self.links, statement=statement
            )
        return self._message(content, message_id(record.order_id, number), parties, settings)

    def acknowledgement(
        self, number: str, statement: Statement, at_ms: int, settings: ShopSettings, *, token: str, is_for_owner: bool
    ) -> OutgoingMail:
        """Builds a message about a withdrawal that is in no order's outbox. Raises SkippedError.

        The Message-ID follows from `token`, which must be random, and the same for every attempt.
        """
        parties = _parties(statement.email, settings, is_for_owner=is_for_owner)
        content = render_acknowledgement(number, statement, at_ms, settings, is_for_owner=is_for_owner)
        return self._message(content, message_id(token, 0), parties, settings)

    def faults(
        self, settings: ShopSettings, *, current: Sequence[str], ended: Sequence[tuple[str, int]], has_new_fault: bool
    ) -> OutgoingMail:
        """Builds the message of `render_faults`. Raises SkippedError."""
        parties = _parties("", settings, is_for_owner=True)
        content = render_faults(
            settings, self.back_office_url, current=current, ended=ended, has_new_fault=has_new_fault
        )
        return self._message(content, message_id(secrets.token_hex(), 0), parties, settings)

    def _message(self, content: Content, identifier: str, parties: _Parties, settings: ShopSettings) -> OutgoingMail:
        recipient, reply_to = parties
        sender = self.sender(settings)
        headers = {
            "From": f"{_phrase(settings.name)} <{sender}>",
            # Spam filters count an address without angle brackets.
            "To": f"<{recipient}>",
            "Subject": content.subject if content.subject.isascii() else _encoded("Subject", content.subject),
            "Date": format_datetime(datetime.now(UTC)),
            "Message-ID": identifier,
            # These ask for no out-of-office reply (RFC 3834, and Exchange).
            "Auto-Submitted": "auto-generated",
            "X-Auto-Response-Suppress": "OOF, AutoReply",
        }
        # A non-ASCII address here would make the whole message depend on SMTPUTF8.
        if reply_to and reply_to != sender and reply_to.isascii():
            headers["Reply-To"] = reply_to
        message = EmailMessage(_POLICY)
        for name, value in headers.items():
            message.set_raw(name, value)
        _set_body(message, content, settings)
        return OutgoingMail(sender, recipient, message.as_bytes())


def _parties(customer: str, settings: ShopSettings, *, is_for_owner: bool) -> _Parties:
    """`customer` is the contact as it was typed, which may be a phone number. Raises SkippedError."""
    recipient, reply_to = (settings.email, customer) if is_for_owner else (customer, settings.email)
    if address := mailbox(recipient):
        return address, mailbox(reply_to)
    why = "the settings have no email" if is_for_owner else "the contact is no email address"
    raise InvalidAddressError(why) if "@" in recipient else SkippedError(why)


def _personal_data(record: ShopRecord, mail: Mail, sealer: Sealer) -> tuple[Delivery | None, Statement | None]:
    # A warning about money has no personal data, and must reach the owner even after that data is erased.
    if mail.kind is MailKind.ATTENTION:
        return None, None
    # A withdrawal can arrive after an erasure, so its messages need only its statement.
    withdrawal = withdrawal_of(record, mail)
    if not (withdrawal.statement if withdrawal else record.delivery):
        raise SkippedError("the customer's data is erased")
    delivery = Delivery.decoded(sealer.open(record.delivery, record.order_id)) if record.delivery else None
    if withdrawal is None:
        return delivery, None
    return delivery, Statement.decoded(sealer.open(withdrawal.statement, statement_owner(record.order_id)))


def _set_body(message: EmailMessage, content: Content, settings: ShopSettings) -> None:
    message.set_content(content.text, cte="quoted-printable")
    message.add_alternative(content.html, subtype="html", cte="quoted-printable")
    if content.has_logo:
        # The logo travels with the message, because mail programs block remote images.
        _text, html = message.iter_parts()
        assert isinstance(html, EmailMessage)
        cid = f"<{logo_id(settings)}>"
        html.add_related(settings.logo, "image", "png", cid=cid, disposition="inline", filename="logo.png")
        html.set_param("type", "text/html")


def _phrase(name: str) -> str:
    name = " ".join(name.split())
    if re.fullmatch(r"[A-Za-z0-9 .,'&()!:-]*", name):
        return f'"{name}"'
    return _encoded("From", name)


def _encoded(header: str, text: str) -> str:
    return Header(text, "utf-8", header_name=header).encode()
