"""Puts an order's amounts, times and problems into words for the shop's owner. These functions make no calls."""

import time
from datetime import UTC, date, datetime
from typing import Final
from urllib.parse import urlsplit
from zoneinfo import ZoneInfo

from bookstore.shop import owner_money
from bookstore.shop.rules.accounts.ledger import country_of
from bookstore.shop.rules.orders.order_status import FoundProblem, OrderProblem, findings, is_due_before
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.domain.order import IN_SHOP
from utils.loopback import is_loopback
from utils.settings.schema import ShopSettings

_SENTENCES: Final = {
    OrderProblem.HELD: "held: {detail}",
    OrderProblem.NOTICE: "{detail}",
    OrderProblem.REFUND_OWED: "a refund of {amount} is owed",
    OrderProblem.REFUND_SUSPENDED: (
        "a refund of {amount} waits for a dispute: look at its outcome in Stripe's dashboard"
    ),
    OrderProblem.WRONG_AMOUNT: "{amount} was received instead of {total}",
    OrderProblem.MONEY_LEFT: "nothing is left to ship, but {amount} is not refunded",
    OrderProblem.COPIES_LEFT: "all money is refunded, but the copies are not back in stock",
    OrderProblem.SURPLUS: "{amount} too much was received: repay it, keep it, or reverse the payment",
    OrderProblem.SENT_UNPAID: "the books have left the shop, but {amount} is not paid",
    OrderProblem.MAIL_UNDELIVERABLE: "email was undeliverable: {detail}",
    OrderProblem.WITHDRAWN: "held: the customer has withdrawn from the order",
    OrderProblem.RETURN_AWAITED: "the customer has withdrawn from the order, and will return the books",
    OrderProblem.WITHDRAWAL_UNVERIFIED: "an unverified withdrawal names this order, so ask the customer about it",
    OrderProblem.WITHDRAWAL_UNREFUNDED: "the customer has withdrawn, but {amount} is not refunded",
    OrderProblem.NO_ADDRESS: "the order is paid, but its address is erased",
}
_COMMANDS: Final = {
    OrderProblem.MONEY_LEFT: (
        ": `orders refund {number}` refunds it, and `orders settle {number} --keep AMOUNT` keeps it"
    ),
    OrderProblem.COPIES_LEFT: ": `orders refund {number}` returns them",
    OrderProblem.WITHDRAWAL_UNREFUNDED: ": `orders refund {number}` refunds it",
    OrderProblem.NO_ADDRESS: ": `orders refund {number}` ends it",
}
_LAST_DAY: Final = date(9000, 1, 1)


def money(record: ShopRecord, amount_cents: int) -> str:
    """Returns an amount in the order's currency, such as "£12.50"."""
    return owner_money.amount(amount_cents, record.currency)


def is_overdue(record: ShopRecord) -> bool:
    return is_due_before(record, time.time_ns() // 1_000_000)


def due_cents(record: ShopRecord) -> int:
    """The money that the customer still has to pay."""
    return max(0, -record.bill.difference_cents) if record.bill else 0


def origin(record: ShopRecord) -> str:
    """Returns "Counter sale", "Telephone order", or "" for an online order."""
    if record.order is None or (terms := record.order.terms) is None or not terms.operator:
        return ""
    return "Counter sale" if terms.tender else "Telephone order"


def is_counter_sale(record: ShopRecord) -> bool:
    return bool(record.order and record.order.terms and record.order.terms.tender)


def charge_name(record: ShopRecord) -> str:
    """Names the order's `shipping_cents`."""
    return "collection fee" if country_of(record) == IN_SHOP else "delivery"


def problems(record: ShopRecord, *, with_commands: bool = True) -> list[str]:
    """Describes what the owner has to deal with."""
    return [_sentence(record, finding, with_commands) for finding in findings(record)]


def unshipped_leftovers(record: ShopRecord, *, with_commands: bool = True) -> str:
    """Describes the money or copies that partial refunds have left in an order that will never be shipped, or ""."""
    left = (
        finding
        for finding in findings(record)
        if finding.problem in (OrderProblem.MONEY_LEFT, OrderProblem.COPIES_LEFT)
    )
    return next((_sentence(record, finding, with_commands) for finding in left), "")


def _sentence(record: ShopRecord, finding: FoundProblem, with_commands: bool) -> str:
    return (_SENTENCES[finding.problem] + _COMMANDS.get(finding.problem, "") * with_commands).format(
        detail=owner_money.with_amounts(finding.detail),
        amount=money(record, finding.amount_cents),
        total=record.bill and money(record, record.bill.amount_cents),
        number=record.number,
    )


def sandbox_warning(record: ShopRecord) -> str:
    """Returns "" unless the order was paid with a test card in Stripe's sandbox."""
    bill = record.bill
    return "paid in Stripe's sandbox, with no real money" if bill and bill.is_sandbox and bill.received_cents else ""


def is_held_for_test_card(record: ShopRecord, settings: ShopSettings) -> bool:
    """Anybody can pay with a test card, so only a trial shop, whose address is on loopback, ships such an order."""
    if record.is_sent or not record.payment.is_standing or not sandbox_warning(record):
        return False
    # SHOP_URL overrides the settings' address, so the address at which the customer ordered counts too.
    ordered_at = record.order.terms.return_url if record.order and record.order.terms else ""
    return not all(is_loopback(urlsplit(url).hostname or "") for url in (settings.url, ordered_at or settings.url))


def local_datetime(unix_ms: int, time_zone: str) -> datetime:
    return datetime.fromtimestamp(unix_ms // 1_000, UTC).astimezone(ZoneInfo(time_zone) if time_zone else None)


def local_time(unix_ms: int, time_zone: str = "") -> str:
    return f"{local_datetime(unix_ms, time_zone):%Y-%m-%d %H:%M}" if unix_ms else ""


def day_start_ms(day: date, time_zone: str = "", *, days_later: int = 0) -> int:
    """Returns the Unix time at which a day begins. The result is at least 1, because 0 means "not set" in requests."""
    start = datetime.fromordinal(max(date(1969, 1, 1), min(day, _LAST_DAY)).toordinal() + days_later)
    return max(1, int(start.replace(tzinfo=ZoneInfo(time_zone) if time_zone else None).timestamp()) * 1_000)
