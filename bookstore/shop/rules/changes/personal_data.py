"""Changes to an order's encrypted data, which the queue cannot read.

A correction has the SHA-256 digest of the data that the operator saw, so that it never overwrites a later one.
"""

import hashlib
import re

from msgspec.structs import replace

from bookstore.shop.rules.billing import bill_rules
from bookstore.shop.rules.changes.change import CallerRole, Cause, Change
from bookstore.shop.rules.record.mail import MailKind, MailState
from bookstore.shop.rules.record.order_states import ChangeRefusedError
from bookstore.shop.rules.record.shop_record import ShopRecord, TimelineItem
from utils.domain.order_result import OrderState
from utils.domain.personal import erased


class CorrectAddress(Change, frozen=True, tag="correct_address"):
    """Replaces the delivery details of an order that is not shipped yet."""

    by, since = CallerRole.OWNER, 14

    before_digest: bytes
    after: bytes

    def validate(self) -> None:
        if not self.after:
            raise ValueError("after is missing")

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        _require_address(record)
        if record.delivery == self.after:
            return record
        if record.is_sent:
            raise ChangeRefusedError("it is already shipped")
        _require_unchanged("address", record.delivery, self.before_digest)
        return replace(record, delivery=self.after)


class CorrectContact(Change, frozen=True, tag="correct_contact"):
    """Corrects the customer's email address or phone number and its hash, even if the order is shipped."""

    by, since = CallerRole.OWNER, 14

    before_digest: bytes
    after: bytes
    customer_hash: str

    def validate(self) -> None:
        if not self.after:
            raise ValueError("after is missing")
        if not re.fullmatch("[0-9a-f]{32}", self.customer_hash):
            raise ValueError("customer_hash must be 32 lower-case hexadecimal digits")

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        _require_address(record)
        assert record.order is not None, "an approved order has its content"
        if (record.delivery, record.customer_hash) == (self.after, self.customer_hash):
            return record
        _require_unchanged("address", record.delivery, self.before_digest)
        return replace(record, order=replace(record.order, customer_hash=self.customer_hash), delivery=self.after)


class SetNote(Change, frozen=True, tag="set_note"):
    """Replaces the owner's note, or deletes it if `after` is empty."""

    by, since = CallerRole.OWNER, 14

    before_digest: bytes
    after: bytes

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        if record.note == self.after:
            return record
        if not record.ended_index or record.is_erased:
            raise ChangeRefusedError("it is pending or erased")
        _require_unchanged("note", record.note, self.before_digest)
        return replace(record, note=self.after)


class Erase(Change, frozen=True, tag="erase"):
    """Erases all that may be about the customer, once the shop no longer needs it. The accounts keep their data."""

    by, since = CallerRole.OWNER, 14

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        if record.is_erased and not has_texts(record):
            return record
        if record.open_withdrawals:
            raise ChangeRefusedError("it has a withdrawal that is not dealt with")
        if record.needs_personal_data:
            first = "has an open bill" if record.bill else "is pending"
            raise ChangeRefusedError(f"it {first}, or still has to be sent")
        return replace(_erased(record), erased_index=cause.index)

    def logged(self, archived: ShopRecord) -> ShopRecord:
        """Keeps the data out of the log. The order must not look erased already, or PostgreSQL would keep its data."""
        return replace(_erased(archived), erased_index=0)


class EraseAll(Erase, frozen=True, tag="erase_all"):
    """Also erases the discount code, even if the rest is erased already."""

    since = 16

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        after = _without_discount_code(super().apply(record, cause))
        return record if after == record else replace(after, erased_index=cause.index)

    def item(self, before: ShopRecord) -> TimelineItem:
        return TimelineItem("erase")

    def logged(self, archived: ShopRecord) -> ShopRecord:
        return _without_discount_code(super().logged(archived))


def _without_discount_code(record: ShopRecord) -> ShopRecord:
    return replace(record, order=record.order and replace(record.order, discount_code=""))


def digest(encrypted: bytes) -> bytes:
    return hashlib.sha256(encrypted).digest()


def without_personal_data(record: ShopRecord) -> ShopRecord:
    """Removes only what the first erasures removed. All other personal fields are the order's texts."""
    order = record.order
    if order is not None:
        order = replace(order, customer_hash="", terms=order.terms and replace(order.terms, client_hash=""))
    return replace(record, order=order, delivery=b"", note=b"")


def _erased(record: ShopRecord) -> ShopRecord:
    """Returns the record without its `Personal` fields, and without waiting email about the customer."""
    # A warning about money has no personal data, and must still reach the owner.
    mails = tuple(
        replace(mail, state=MailState.SKIPPED)
        if mail.state is MailState.WAITING and mail.kind is not MailKind.ATTENTION
        else mail
        for mail in record.mails
    )
    return erased(replace(record, bill=record.bill and bill_rules.without_texts(record.bill), mails=mails))


def has_texts(record: ShopRecord) -> bool:
    """An order can gain texts after its erasure, such as a withdrawal's statement or the reason for a refund."""
    return _erased(record) != without_personal_data(record)


def _require_address(record: ShopRecord) -> None:
    if record.state is not OrderState.APPROVED or not record.delivery:
        raise ChangeRefusedError("it is pending, or has no address")


def _require_unchanged(name: str, encrypted: bytes, before_digest: bytes) -> None:
    if digest(encrypted) != before_digest:
        raise ChangeRefusedError(f"its {name} has been changed in the meantime")
