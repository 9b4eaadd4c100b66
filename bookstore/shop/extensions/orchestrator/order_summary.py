"""Says where an order stands, in the customer's words. The order's page, the basket and email share these words.

The order's id is enough to read a summary, so it has no personal data. A fraud review or notice must not change it.
"""

import textwrap
import time
from collections.abc import Iterator
from datetime import UTC, tzinfo
from zoneinfo import ZoneInfo

import msgspec

from bookstore.shop.rules.accounts.ledger import country_of
from bookstore.shop.rules.billing.bill_terms import payee_of
from bookstore.shop.rules.record.bill import Bill, Closing, RefundState
from bookstore.shop.rules.record.disputes import DisputeState
from bookstore.shop.rules.record.order_states import UNSENT, WITH_CUSTOMER, FulfilmentState, PaymentState
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.rules.record.withdrawal import Withdrawal
from orchestrator.api.customer_messages import advice
from orchestrator.api.responses import public_reasons
from utils.domain.order import IN_SHOP, PaymentMethod
from utils.i18n.translation import _, pgettext, use_locale
from utils.settings.schema import ShopSettings
from utils.text.display import display_date, display_deadline
from utils.text.money_text import display_amount


class Summary(msgspec.Struct, frozen=True):
    """Plain text in the shop's language. See the OpenAPI schema `Summary`."""

    heading: str
    paragraphs: tuple[str, ...]
    # Pairs of a name and a value.
    details: tuple[tuple[str, str], ...]


def summary_of(record: ShopRecord, shop: ShopSettings, *, is_collection: bool = False) -> Summary:
    """Only the address tells that a simulated or an old order is for collection, so pass that if it is known."""
    with use_locale(shop.locale):
        words = OrderWords(record, shop, is_collection or is_for_collection(record))
        heading, *paragraphs = filter(None, (*words.state(), *words.refunds()))
        return Summary(heading, tuple(paragraphs), tuple(row for row in words.details() if row[1]))


def is_for_collection(record: ShopRecord) -> bool:
    pays_there = record.order is not None and record.order.instrument.method is PaymentMethod.ON_COLLECTION
    return pays_there or record.ready is not None or country_of(record) == IN_SHOP


def after_withdrawal(record: ShopRecord, withdrawal: Withdrawal | None = None) -> str:
    """Says what follows from this withdrawal, or from any verified one, in the current language. It may be empty."""
    is_open = withdrawal in record.open_withdrawals if withdrawal else record.is_withdrawn
    if is_open and record.is_sent:
        return _(
            "Please return the books within 14 days. "
            "We may wait with the refund until we have them, or proof that you have sent them."
        )
    if is_open:
        return _("We have put your order on hold, and will write to you about your refund.")
    if record.bill and record.bill.can_be_revived:
        return _(
            "We are cancelling the whole order. If your card payment still goes through, "
            "we put the order on hold instead, and write to you about your refund."
        )
    if record.payment.is_cancelled:
        return _("The whole order is cancelled. If you have already sent money for it, we will return it.")
    return ""


def refunding_cents(bill: Bill) -> int:
    return sum(it.amount_cents for it in bill.refunds if it.state in (RefundState.REQUESTED, RefundState.PENDING))


def zone_of(shop: ShopSettings) -> tzinfo:
    return ZoneInfo(shop.time_zone) if shop.time_zone else UTC


class OrderWords:
    def __init__(self, record: ShopRecord, shop: ShopSettings, is_collection: bool = False) -> None:
        self._record, self._shop, self._is_collection = record, shop, is_collection
        self._payment, self._fulfilment = record.payment, record.fulfilment
        # A simulated payment has no amounts to report.
        self._bill = record.bill or Bill()
        self._method = record.order.instrument.method if record.order else None
        self._number = record.number

    def state(self) -> tuple[str, ...]:
        """Returns the heading, followed by sentences that may be empty."""
        record = self._record
        match self._payment:
            case PaymentState.PENDING:
                return _("We are processing your order"), _("This usually takes a few seconds.")
            case PaymentState.REJECTED:
                reasons = dict.fromkeys(map(advice, public_reasons(record, self._shop)))
                return _("We could not accept your order"), *reasons, _("You have not been charged.")
            case _ if record.is_test:
                return _("This order is not valid"), _("It was only a test, and will not be sent.")
            # Once a refund has begun, the outcome is certain.
            case PaymentState.CANCELLING if not self._bill.refunds:
                return _("We are cancelling your order"), self.cause(), self._after_cancellation()
            case PaymentState.CANCELLING | PaymentState.CANCELLED:
                return _("Order cancelled"), self.cause(), self._after_cancellation()
            case PaymentState.REFUNDED:
                return self._refund_heading(), self._handover()
            case _ if record.is_withdrawn:
                return _("We have received your withdrawal"), after_withdrawal(record), self._paid(), self._handover()
            case _ if record.lacks_money:
                return _("Your order is on hold"), _("We cannot hand over or send books that are not paid for.")
            case PaymentState.DUE:
                return self._due_heading(), self._how_to_pay(), self._handover()
        heading, what_next = self._progress()
        return heading, self._paid(), self._handover(), what_next

    def refunds(self) -> Iterator[str]:
        bill = self._bill
        if bill.refunded_cents:
            yield _("We have refunded %(amount)s.", amount=self._money(bill.refunded_cents))
        if bill.dispute is DisputeState.LOST and (returned := sum(bill.chargebacks.values())):
            yield _(
                "You disputed the payment, and your bank has returned %(amount)s to you.", amount=self._money(returned)
            )
        elif bill.is_disputed and not bill.owed_cents:
            yield _("Your payment is disputed, so your bank decides what happens to the money.")
        if bill.owed_cents:
            owed = self._money(bill.owed_cents)
            yield _("We still have to return %(amount)s to you. Please contact us about it.", amount=owed)
        if cents := refunding_cents(bill):
            yield _(
                "We are refunding %(amount)s. A refund can take several days to reach you.", amount=self._money(cents)
            )

    def details(self) -> Iterator[tuple[str, str]]:
        record, shop = self._record, self._shop
        if record.is_withdrawn or record.lacks_money:
            return
        if self._payment is PaymentState.DUE and self._bill.difference_cents < 0:
            yield from self.bank_details(-self._bill.difference_cents)
        # Earlier versions marked a collection as shipped once it was packed.
        if self._is_collection and self._payment.is_standing and self._fulfilment is not FulfilmentState.COLLECTED:
            lines = (line for line in shop.address.splitlines() if line != shop.name)
            yield _("Collect your books at"), "\n".join((shop.name, *lines))

    def bank_details(self, cents: int, line_separator: str = "\n") -> Iterator[tuple[str, str]]:
        if (order := self._record.order) and (payee := payee_of(order, self._shop)):
            yield _("Account holder"), payee.account_holder
            yield _("IBAN"), " ".join(textwrap.wrap(payee.iban.replace(" ", ""), 4))
            yield _("BIC"), payee.bic
            yield pgettext("bank transfer", "Account"), payee.account.replace("\n", line_separator)
            yield _("Amount"), self._money(cents)
            yield pgettext("bank transfer", "Reference"), self._number

    def _progress(self) -> tuple[str, str]:
        if self._fulfilment is FulfilmentState.COLLECTED:
            return _("You have collected your books"), ""
        if self._fulfilment is FulfilmentState.SHIPPED:
            return _("Your books are packed") if self._is_collection else _("Your order has been shipped"), ""
        if self._record.can_be_collected:
            ask = _("Please ask for order %(number)s in the shop.", number=self._number)
            return _("Your books are ready for collection"), ask
        thanks = _("Thank you! Your order is paid") if self._record.bill else _("Thank you for your order")
        return thanks, _("We are preparing your books.")

    def _handover(self) -> str:
        record = self._record
        if record.sent and self._fulfilment in WITH_CUSTOMER:
            date = self._date(record.sent.sent_at_ms)
            if self._fulfilment is FulfilmentState.COLLECTED:
                return _("Collected on %(date)s.", date=date)
            return _("Packed on %(date)s.", date=date) if self._is_collection else _("Shipped on %(date)s.", date=date)
        if record.ready and record.can_be_collected:
            return _("Ready for collection since %(date)s.", date=self._date(record.ready.at_ms))
        return ""

    def _paid(self) -> str:
        order, cents = self._record.order, self._bill.received_cents
        if order and order.tax_cents and cents == order.amount_cents:
            return _(
                "%(amount)s paid, including %(tax)s tax.", amount=self._money(cents), tax=self._money(order.tax_cents)
            )
        return _("%(amount)s paid.", amount=self._money(cents)) if cents else ""

    def _due_heading(self) -> str:
        if self._method is not PaymentMethod.ON_COLLECTION or self._fulfilment not in UNSENT:
            return _("Your order is awaiting payment")
        is_ready = self._record.can_be_collected
        return _("Your books are ready for collection") if is_ready else _("Your books are reserved")

    def _how_to_pay(self) -> str:
        bill, order = self._bill, self._record.order
        if bill.received_cents and (self._method is PaymentMethod.STRIPE or bill.difference_cents >= 0):
            return _(
                "We have received %(received)s, but the total is %(total)s. Please contact us about it.",
                received=self._money(bill.received_cents),
                total=self._money(bill.amount_cents),
            )
        if self._method is PaymentMethod.STRIPE:
            if not bill.collecting:
                return _("Your books are reserved. We are opening the payment page.")
            amount = self._money(-bill.difference_cents)
            deadline = display_deadline(bill.due_at_ms, zone_of(self._shop), self._shop.locale)
            return _("Your books are reserved. Please pay %(amount)s by %(date)s.", amount=amount, date=deadline)
        request = self.payment_request(-bill.difference_cents, is_late=bill.due_at_ms < time.time() * 1_000)
        lacks_details = order and self._method is PaymentMethod.PREPAYMENT and not payee_of(order, self._shop)
        return " ".join((request, _("Please ask us for our bank details."))) if lacks_details else request

    def payment_request(self, cents: int, *, is_late: bool) -> str:
        values = {"amount": self._money(cents), "date": self._date(self._bill.due_at_ms), "number": self._number}
        if self._method is not PaymentMethod.ON_COLLECTION:
            if is_late:
                return _("Please transfer %(amount)s as soon as you can, with the reference %(number)s.", **values)
            return _("Please transfer %(amount)s by %(date)s, with the reference %(number)s.", **values)
        if self._fulfilment in WITH_CUSTOMER:
            if is_late:
                return _("Please pay %(amount)s in the shop as soon as you can.", **values)
            return _("Please pay %(amount)s in the shop by %(date)s.", **values)
        if is_late:
            return _("Please collect them as soon as you can, and pay %(amount)s in the shop.", **values)
        return _("Please collect them by %(date)s, and pay %(amount)s in the shop.", **values)

    def cause(self) -> str:
        match self._bill.closing:
            case Closing.WITHDRAWN:
                return _("You cancelled this order.")
            case Closing.EXPIRED:
                return _(
                    "The time to pay for order %(number)s has run out, so we have cancelled it.", number=self._number
                )
            case Closing.NOT_OPENED:
                return _(
                    "We could not open the payment page for order %(number)s, so we had to cancel it. "
                    "This was our fault, and we are sorry.",
                    number=self._number,
                )
        return _("We have cancelled order %(number)s.", number=self._number)

    def _after_cancellation(self) -> str:
        bill = self._bill
        if bill.can_be_revived:
            if any(one.is_verified and not one.closed_at_ms for one in self._record.withdrawals):
                return after_withdrawal(self._record)
            return _(
                "If you have just paid by card, the payment may still go through. "
                "The order then stands, and you can withdraw from it."
            )
        if bill.received_cents:
            return ""
        # A payment page can be paid until it is closed.
        if self._method is PaymentMethod.PREPAYMENT or (bill.collecting and bill.url):
            return _("Please do not pay for it. If you have already sent the money, we will return it.")
        return _("You have not been charged.")

    def _refund_heading(self) -> str:
        bill, simulated = self._bill, self._record.refund
        if bill.is_disputed and not bill.owed_cents:
            return _("Order cancelled")
        if bill.owed_cents:
            return _("We owe you a refund")
        if refunding_cents(bill) or (simulated and not simulated.refund_code):
            return _("Your refund is in progress")
        return _("Order refunded") if simulated or bill.refunded_cents else _("Order cancelled")

    def _money(self, cents: int) -> str:
        return display_amount(cents, self._record.currency, self._shop.locale)

    def _date(self, at_ms: int) -> str:
        return display_date(at_ms, zone_of(self._shop), self._shop.locale)
