"""The ladder of the log's format versions up to 13. It never changes, because log_format.py has all later versions."""

from typing import Any, Final

import msgspec

from order_queue.shop.commands import ClosePeriod, Enqueue, MarkEventsRead, SetLive
from order_queue.shop.released.commands import (
    AddBooking,
    AddWithdrawal,
    ChangeBill,
    CloseWithdrawals,
    CorrectContact,
    CorrectDelivery,
    EraseWithTexts,
    FinishMail,
    MarkReady,
    MarkSent,
    SendLink,
    SendMailAgain,
    SetNote,
)
from shop_rules.billing.bill_events import BillEvent, CustomerCancel, Disputed, NotOpened, RefundReported
from shop_rules.record.order_record import OrderRecord
from utils.domain.lab_orders import passes_for_lab_order
from utils.domain.order import QueuedOrder

# The format version that introduced each feature. docs/reference/formats.md lists them.
_OLDEST: Final = 6
_LABELS: Final = 7
_BILLS: Final = 8
_REVIEWS: Final = 9
_RESENDING: Final = 10
_LAB_MARK: Final = 11
_LEDGER: Final = 12
_STOREFRONT: Final = 13
# The version that introduced each newer field of an order. An order needs it unless the field has its default.
_FIELDS_SINCE: Final = {
    **dict.fromkeys(("currency", "tax_cents", "tax_percent", "notify", "terms"), _BILLS),
    "review_reasons": _REVIEWS,
    "adjustments": 11,
}
_ORDER_DEFAULTS: Final = {field.name: field.default for field in msgspec.structs.fields(QueuedOrder)}
# `from_lab` and every later field are left out unless they are set, so a new field changes no old command.
_OPTIONAL_FIELDS: Final = QueuedOrder.__struct_fields__[QueuedOrder.__struct_fields__.index("from_lab") :]


def oldest_form(command: object) -> tuple[object, int]:
    """Returns what to encode for a command that format 13 has, and the oldest version that has it."""
    if not isinstance(command, Enqueue):
        return command, _version_for(command)
    # Leave out the fields that this version lacks, which keeps the log's most frequent entry small.
    version = _version_for_order(command.order)
    fields: Any = msgspec.to_builtins(command, builtin_types=(bytes,))
    for name, since in _FIELDS_SINCE.items():
        if version < since:
            del fields["order"][name]
    if version < _BILLS:
        del fields["unpaid_limits"]
    for name in _OPTIONAL_FIELDS:
        if getattr(command.order, name) == _ORDER_DEFAULTS[name]:
            del fields["order"][name]
    return fields, version


def opens_ledger(command: object) -> bool:
    """Whether the command needs stored entries. A node of a version without a ledger stops before such a command."""
    if isinstance(command, Enqueue):
        return command.order.terms is not None and command.order.terms.needs_ledger
    return isinstance(command, AddBooking | ClosePeriod)


def _version_for_order(order: QueuedOrder) -> int:
    needed = [since for name, since in _FIELDS_SINCE.items() if getattr(order, name) != _ORDER_DEFAULTS[name]]
    if any(item.label or item.sku or item.location for item in order.items):
        needed.append(_LABELS)
    # Every new order has a mark. An older node may ignore it as long as its own rule gives the same answer.
    if order.from_lab not in (None, passes_for_lab_order(order)):
        needed.append(_LAB_MARK)
    if order.terms is not None and order.terms.needs_ledger:
        needed.append(_LEDGER)
    if (terms := order.terms) is not None and (terms.payee or (terms.seller and terms.seller.language)):
        needed.append(_STOREFRONT)
    return max(needed, default=_OLDEST)


def _version_for(command: object) -> int:
    archived: OrderRecord | None = getattr(command, "archived", None)
    marks = (command.sent if isinstance(command, MarkSent) else None, archived.sent if archived else None)
    if (
        isinstance(command, SendLink | AddWithdrawal | CloseWithdrawals)
        or (isinstance(command, ChangeBill) and isinstance(command.event, CustomerCancel))
        or (archived and (archived.withdrawals or any(mail.requested_at_ms for mail in archived.mails)))
    ):
        version = _STOREFRONT
    elif (
        isinstance(command, AddBooking | ClosePeriod | MarkReady | SetNote)
        or (archived and (archived.entries or archived.ready or archived.note))
        or any(sent and sent.is_collected for sent in marks)
    ):
        version = _LEDGER
    elif (
        isinstance(command, CorrectContact | SendMailAgain)
        or (archived and any(mail.resent_as for mail in archived.mails))
        or (isinstance(command, ChangeBill) and _is_since_disputes(command.event))
    ):
        version = _RESENDING
    elif isinstance(command, CorrectDelivery | EraseWithTexts) or any(sent and sent.tracking_url for sent in marks):
        version = _REVIEWS
    elif isinstance(command, ChangeBill | FinishMail | SetLive | MarkEventsRead) or (archived and archived.is_test):
        version = _BILLS
    else:
        version = _OLDEST
    return max(version, _version_for_order(archived.order)) if archived and archived.order else version


def _is_since_disputes(event: BillEvent) -> bool:
    match event:
        case NotOpened():
            return event != NotOpened()
        case RefundReported():
            return event.obstacle is not msgspec.UNSET
    return isinstance(event, Disputed)
