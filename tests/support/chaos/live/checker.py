"""Checks the money, the stock and the email of a live run.

The shop's records are compared with the clients' log, the owner's notes, Stripe's ledger and the mail server. All
amounts are in euro cents, which are also Stripe's units.
"""

import enum
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass

from msgspec.structs import replace

from bookstore.shop.extensions.orchestrator.mail.message import message_id
from bookstore.shop.rules.accounts import audit
from bookstore.shop.rules.accounts.ledger import entries_of, sum_of
from bookstore.shop.rules.billing.bill_events import WHOLE, Refund, refund_id_of
from bookstore.shop.rules.billing.bill_steps import next_step
from bookstore.shop.rules.record.bill import REVIEW, Bill, BillRefund, BillState, Closing, RefundState
from bookstore.shop.rules.record.dispute_keys import key_of
from bookstore.shop.rules.record.disputes import DisputeState, DisputeStatus
from bookstore.shop.rules.record.entries import EntryKind, merged, total_cents
from bookstore.shop.rules.record.mail import MailKind, MailState
from bookstore.shop.rules.record.order_states import FulfilmentState
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.support.chaos.checker import Rule, Violation
from tests.support.chaos.history import APPROVED, REJECTED, Exchange, History, PaymentMethod, Purchase
from tests.support.chaos.inventory import PLENTIFUL
from tests.support.chaos.live.journal import Account, CounterSale, Outcome, Stockroom
from tests.support.fake_stripe import Entry

OWNER_EMAIL = "owner@shop.example"
# Later events can make these messages untrue before they are sent.
_MAY_BE_SKIPPED = (MailKind.INSTRUCTIONS, MailKind.SHIPPED, MailKind.REFUNDED, MailKind.ATTENTION)
_INQUIRIES = (DisputeStatus.INQUIRY, DisputeStatus.CLOSED)


class LiveRule(enum.StrEnum):
    """The kinds of violation that only a live shop can have."""

    LEDGER = audit.Rule.LEDGER
    TWO_LINKS = "an order showed more than one payment page"
    WRONGLY_PAID = audit.Rule.WRONGLY_PAID
    PAYMENT_IGNORED = "a bill that was paid in full is still due"
    SHIPPED_UNPAID = audit.Rule.SHIPPED_UNPAID
    MONEY_KEPT = "money was kept without an order, or for a closed one"
    REFUNDED_TWICE = "a refund was made more than once"
    REFUNDED_TOO_MUCH = audit.Rule.REFUNDED_TOO_MUCH
    UNSETTLED = "a bill has not settled"
    DISPUTE_MISSED = "a dispute or its outcome is not shown beside its order"
    CHARGEBACK = "a chargeback differs from what the bank has returned"
    COUNTER = "a counter sale differs from the cashier's notes"
    MAIL_LOST = "an email never arrived"
    MAIL_UNEXPECTED = "an email was sent that should not have been"
    SHELF = "the stock is not the shelf less the committed copies"
    MOVEMENT = "a delivery or a count is not among the movements exactly once"
    AUDIT = "the audit's check of the stock is not clean"
    ENTRIES = "an order's entries differ from its money"
    NUMBERS = audit.Rule.NUMBERS
    REPORT = "the report of a past period differs from that period's final entries"


@dataclass
class _Order:
    """An approved order, as each party sees it."""

    order_id: str
    purchase: Purchase
    exchanges: list[Exchange]
    record: ShopRecord
    bill: Bill
    account: Account
    entry: Entry

    @property
    def paid_cents(self) -> int:
        return self.entry.paid + self.account.received_cents

    @property
    def returned_cents(self) -> int:
        return self.entry.refunded + self.account.repaid_cents

    @property
    def charged_back_cents(self) -> int:
        return self.account.dispute.returned_cents if self.account.dispute else 0

    def violation(self, rule: Rule | LiveRule, detail: str = "") -> Violation:
        return Violation(rule, self.order_id, detail)


def check_live(history: History, outcome: Outcome) -> list[Violation]:
    exchanges: dict[str, list[Exchange]] = defaultdict(list)
    for exchange in history.exchanges:
        exchanges[exchange.key].append(exchange)
    approved = {exchange.order_id: exchange.key for exchange in history.exchanges if exchange.end == APPROVED}
    violations, orders = [], []
    for order_id, key in approved.items():
        if (record := outcome.records.get(order_id)) is None or record.bill is None:
            violations.append(Violation(Rule.NOT_RECORDED, order_id, "it has no bill"))
            continue
        account, entry = outcome.accounts.get(order_id, Account()), outcome.ledger.get(order_id, Entry("eur"))
        orders.append(_Order(order_id, history.purchases[key], exchanges[key], record, record.bill, account, entry))
    for find in (
        _charged_once,
        _ledgers_agree,
        _paid_means_paid,
        _money_is_returned,
        _refunded_as_requested,
        _settled,
        _disputes_agree,
    ):
        violations += [violation for order in orders for violation in find(order)]
    for order_id in outcome.ledger.keys() - approved.keys():
        violations.append(Violation(LiveRule.MONEY_KEPT, order_id, "no client was told of its approval"))
    return [
        *violations,
        *(violation for order in orders for violation in _entries_add_up(order)),
        *_counter_agrees(outcome),
        *_numbers_and_reports_hold(outcome),
        *_rejections_are_justified(history),
        *_each_refund_reached_stripe_once(outcome),
        *_stock_adds_up(history, outcome, orders),
        *(_stock_matches_the_shelf(outcome.stockroom) if outcome.stockroom else ()),
        *(violation for order in orders for violation in _outbox_is_complete(order)),
        *_mail_arrived(outcome, orders),
    ]


def _charged_once(order: _Order) -> Iterator[Violation]:
    if wrong := set(order.entry.payments) - {order.purchase.amount_cents}:
        yield order.violation(Rule.CHARGED_WRONGLY, f"{wrong} instead of {order.purchase.amount_cents}")
    if len(links := {order.bill.url, *(exchange.bill_url for exchange in order.exchanges)} - {""}) > 1:
        yield order.violation(LiveRule.TWO_LINKS, ", ".join(sorted(links)))


def _ledgers_agree(order: _Order) -> Iterator[Violation]:
    bill, account = order.bill, order.account
    received, refunded = audit.through_provider(order.record)
    with_stripe = audit.check_ledger((received, refunded), order.entry.payments, order.entry.refunded)
    for rule, detail in (*with_stripe, *audit.check_bill(order.record)):
        yield order.violation(LiveRule(rule) if rule.name in LiveRule.__members__ else Rule(rule), detail)
    repaid = sum(refund.amount_cents for refund in bill.refunds if refund.state is RefundState.REPAID)
    for what, ours, theirs in (
        ("paid by hand", bill.received_cents - received, account.received_cents),
        ("repaid by hand", repaid, account.repaid_cents),
    ):
        if ours != theirs:
            yield order.violation(LiveRule.LEDGER, f"{what}: {theirs}, and the shop has {ours}")


def _entries_add_up(order: _Order) -> Iterator[Violation]:
    """At the end, nothing is owed, so the money that a paid order has left is what it sold.

    That money is negative if a bank has charged back what was already refunded.
    """
    entries, kept_cents = entries_of(order.record), order.paid_cents - order.returned_cents - order.charged_back_cents
    for is_money, expected in ((True, kept_cents), (False, max(0, kept_cents) * order.bill.is_paid)):
        if (cents := sum(it.amount_cents for it in entries if it.kind.is_money == is_money)) != expected:
            yield order.violation(LiveRule.ENTRIES, f"{'money' if is_money else 'sales'} of {cents}, not {expected}")


def _disputes_agree(order: _Order) -> Iterator[Violation]:
    """The notice about a dispute's outcome must hold the order, whatever the owner has released before."""
    bill, case = order.bill, order.account.dispute
    ours = {dispute.dispute_id: dispute.status for dispute in bill.all_disputes}
    if ours != ({case.dispute_id: case.status} if case else {}):
        yield order.violation(LiveRule.DISPUTE_MISSED, f"{ours} for {case}")
    noticed = order.account.released | {notice.key for notice in bill.open_notices}
    for dispute in bill.all_disputes:
        if dispute.status is not DisputeStatus.CLOSED and key_of(dispute) not in noticed:
            yield order.violation(LiveRule.DISPUTE_MISSED, f"nothing told the owner that it is {dispute.status}")
    shown = [dispute.amount_cents for dispute in bill.all_disputes if dispute.status.state is DisputeState.LOST]
    booked = -total_cents(entries_of(order.record), EntryKind.CHARGEBACK)
    if (shown, booked) != (order.entry.chargebacks, order.charged_back_cents):
        detail = f"{booked} for {shown}, not {order.charged_back_cents} for {order.entry.chargebacks}"
        yield order.violation(LiveRule.CHARGEBACK, detail)


def _counter_agrees(outcome: Outcome) -> Iterator[Violation]:
    for order_id, sale in outcome.counter_sales.items():
        record = outcome.records.get(order_id)
        if record is None or record.bill is None:
            differences = ["it is not in the shop's records"] if sale.paid_cents else []
        else:
            differences = list(_counter_differences(record, sale))
        yield from (Violation(LiveRule.COUNTER, order_id, difference) for difference in differences)


def _counter_differences(record: ShopRecord, sale: CounterSale) -> Iterator[str]:
    entries, till = entries_of(record), Counter[str]()
    for entry in entries:
        till[entry.method] += entry.amount_cents * entry.kind.is_money
    noted = Counter({sale.tender: sale.paid_cents})
    noted.subtract(sale.returned_cents)
    for what, ours, theirs in (
        ("takings", till, noted),
        ("sales", sum(entry.amount_cents for entry in entries if not entry.kind.is_money), noted.total()),
        ("copies", Counter({item.book_key: item.quantity for item in record.items_left}), sale.kept),
        ("bill", record.bill.state, BillState.PAID if sale.kept else BillState.REFUNDED),
        ("fulfilment", record.fulfilment, FulfilmentState.COLLECTED),
    ):
        if ours != theirs:
            yield f"{what}: {theirs}, and the shop has {ours}"


def _numbers_and_reports_hold(outcome: Outcome) -> Iterator[Violation]:
    entries = [(record, entry) for record in outcome.records.values() for entry in entries_of(record)]
    for record, entry in entries:
        # An order from before the shop went live has a simulated payment, and so neither a bill nor documents.
        if bool(entry.document) != (record.bill is not None and not entry.kind.is_money):
            yield Violation(LiveRule.NUMBERS, record.order_id, str(entry))
    for document, times in audit.misnumbered(entry.document for _, entry in entries).items():
        yield Violation(LiveRule.NUMBERS, document, f"it was issued {times} times")
    for report in outcome.reports:
        final = merged(
            sum_of(record, entry) for record, entry in entries if report.start_ms <= entry.at_ms < report.end_ms
        )
        if final != report.sums:
            yield Violation(LiveRule.REPORT, str(report.end_ms), str(set(final) ^ set(report.sums)))


def _paid_means_paid(order: _Order) -> Iterator[Violation]:
    bill, amount_cents = order.bill, order.purchase.amount_cents - order.account.written_off_cents
    was_called_paid = any(it.bill_state == BillState.PAID or it.confirmation_code for it in order.exchanges)
    if (bill.is_paid or was_called_paid) and (order.paid_cents != amount_cents or bill.closing):
        yield order.violation(LiveRule.WRONGLY_PAID, f"{order.paid_cents} of {amount_cents}, {bill.state}")
    if order.paid_cents == amount_cents and not (bill.is_paid or bill.closing):
        yield order.violation(LiveRule.PAYMENT_IGNORED)
    then_cents = order.account.paid_when_packed_cents
    if then_cents is not None and then_cents < amount_cents:
        yield order.violation(LiveRule.SHIPPED_UNPAID, f"{then_cents} of {amount_cents}")


def _money_is_returned(order: _Order) -> Iterator[Violation]:
    detail = f"{order.paid_cents} paid, {order.returned_cents} returned"
    if order.returned_cents > order.paid_cents:
        yield order.violation(LiveRule.REFUNDED_TOO_MUCH, detail)
    elif order.returned_cents < order.paid_cents and order.bill.closing:
        yield order.violation(LiveRule.MONEY_KEPT, detail)
    elif order.returned_cents + order.charged_back_cents < order.paid_cents and WHOLE in order.account.accepted:
        yield order.violation(Rule.NOT_REFUNDED, detail)


def _refunded_as_requested(order: _Order) -> Iterator[Violation]:
    requests = {refund_id_of(order.order_id, key): request for key, request in order.account.requests.items()}
    times = Counter(refund.refund_id for refund in order.bill.refunds)
    for refund_id, request in requests.items():
        # A request for everything adds no refund if nothing is left.
        if request.key in order.account.accepted - {WHOLE} and not times[refund_id]:
            yield order.violation(Rule.NOT_REFUNDED, request.key)
        if times[refund_id] > 1:
            yield order.violation(LiveRule.REFUNDED_TWICE, request.key)
    for refund in order.bill.refunds:
        if (request := requests.get(refund.refund_id)) is None:
            # Only the dashboard, money for a closed bill, or a partial chargeback causes a refund without a request.
            if (
                not (refund.operator == "Stripe dashboard" or order.bill.closing or order.charged_back_cents)
                or refund.copies
            ):
                yield order.violation(Rule.REFUNDED_FOR_NOTHING, refund.refund_id)
        elif not _matches(order, refund, request):
            yield order.violation(Rule.REFUND_CONTRADICTED, f"{refund} for {request}")


def _matches(order: _Order, refund: BillRefund, request: Refund) -> bool:
    if refund.restock != (request.restock and bool(refund.copies)):
        return False
    if request.key == WHOLE:
        return not order.record.items_left
    prices = {item.book_key: item.unit_price_cents for item in order.record.order.items}
    amount_cents = request.amount_cents or sum(prices[title] * count for title, count in request.copies.items())
    # Only the part that the dashboard or a chargeback has not returned meanwhile is repaid by hand.
    is_rest = (
        refund.state is RefundState.REPAID or order.charged_back_cents > 0
    ) and refund.amount_cents < amount_cents
    return refund.copies == request.copies and (refund.amount_cents == amount_cents or is_rest)


def _settled(order: _Order) -> Iterator[Violation]:
    """At the end, all pages have expired, all refunds and disputes have ended, and what was owed is repaid."""
    bill = order.bill
    is_page_due = order.purchase.means is PaymentMethod.STRIPE and bill.state is BillState.DUE
    if next_step(bill) is not None or bill.owed_cents or is_page_due:
        yield order.violation(LiveRule.UNSETTLED, f"{bill.state}, {next_step(bill)}")


def _rejections_are_justified(history: History) -> Iterator[Violation]:
    for exchange in {exchange.key: exchange for exchange in history.exchanges if exchange.end == REJECTED}.values():
        may_sell_out = not history.purchases[exchange.key].items.keys() <= set(PLENTIFUL)
        if not may_sell_out or set(exchange.reason_codes) != {"out_of_stock"}:
            yield Violation(Rule.WRONGLY_REJECTED, exchange.order_id, ", ".join(exchange.reason_codes))


def _each_refund_reached_stripe_once(outcome: Outcome) -> Iterator[Violation]:
    for refund, times in Counter(outcome.refunds).items():
        if refund.refund_id and times > 1:
            yield Violation(LiveRule.REFUNDED_TWICE, refund.order_id, f"Stripe has {refund.refund_id} {times} times")


def _stock_adds_up(history: History, outcome: Outcome, orders: list[_Order]) -> Iterator[Violation]:
    kept: Counter[str] = Counter()
    for order in orders:
        if not order.bill.closing:
            kept.update(order.purchase.items)
        for refund in order.bill.refunds:
            if refund.restock:
                kept.subtract(refund.copies)
    for sale in outcome.counter_sales.values():
        kept.update(sale.kept)
    room, delivered, lost = outcome.stockroom, Counter[str](), Counter[str]()
    for entry in room.entries if room else ():
        (delivered if entry.difference > 0 else lost)[entry.title] += abs(entry.difference)
    for title, initial in history.initial_stock.items():
        left, missing = outcome.stock.get(title, 0), room.levels[title].missing if room else 0
        had = initial + delivered[title]
        if kept[title] > had or left < 0:
            yield Violation(Rule.OVERSOLD, title, f"{kept[title]} of {had}")
        if had - lost[title] != left - missing + kept[title]:
            changes = f"{initial} at first, {delivered[title]} delivered, {lost[title]} lost"
            yield Violation(Rule.STOCK, title, f"{changes}, {kept[title]} kept, {left} left, {missing} missing")


def _stock_matches_the_shelf(room: Stockroom) -> Iterator[Violation]:
    for count in room.counts:
        if count.on_hand != count.on_shelf:
            yield Violation(LiveRule.SHELF, count.title, f"a count began with {count.on_hand}, not {count.on_shelf}")
    for title, copies in room.shelf.items():
        if (level := room.levels[title]).available - level.missing != copies - level.committed:
            yield Violation(LiveRule.SHELF, title, f"{level}, and {copies} on the shelf")
    made, recorded = Counter(room.entries), Counter(room.movements)
    for entry in (made - recorded) + (recorded - made):
        yield Violation(LiveRule.MOVEMENT, entry.title, f"{entry} was made {made[entry]}, recorded {recorded[entry]} ×")
    for _, detail in room.audit.mismatches:
        yield Violation(LiveRule.AUDIT, detail)
    if room.audit.books != len(changed := {entry.title for entry in room.entries}):
        yield Violation(LiveRule.AUDIT, f"it compared {room.audit.books} of {len(changed)} books")


def _outbox_is_complete(order: _Order) -> Iterator[Violation]:
    bill, is_manual = order.bill, order.purchase.means is not PaymentMethod.STRIPE
    returned = sum(r.amount_cents > 0 and r.state in (RefundState.SUCCEEDED, RefundState.REPAID) for r in bill.refunds)
    # A full refund settles an inquiry, which then needs no message.
    settled = {
        key_of(replace(it, status=status))
        for it in bill.all_disputes
        for status in (DisputeStatus.INQUIRY, it.status)
        if status in _INQUIRIES
    }
    alerts = [notice for notice in bill.notices if notice.key not in (REVIEW, *settled)]
    # The least and the most of each kind. A refund can be announced, fail, and be announced again once it is repaid.
    expected = {
        MailKind.INSTRUCTIONS: (is_manual + order.account.shortfalls,) * 2,
        MailKind.RECEIPT: (bill.is_paid,) * 2,
        MailKind.NEW_ORDER: (is_manual or bill.is_paid,) * 2,
        MailKind.SHIPPED: (order.record.is_sent,) * 2,
        MailKind.LAPSED: (bill.closing not in (None, Closing.WITHDRAWN),) * 2,
        MailKind.REFUNDED: (returned, 2 * len(bill.refunds)),
        MailKind.ATTENTION: (
            max(bool(alerts), sum(it.key.startswith("du_") for it in alerts)),
            len(bill.notices) + len(bill.refunds),
        ),
    }
    found = Counter(mail.kind for mail in order.record.mails)
    for kind, (least, most) in expected.items():
        if found[kind] < least:
            yield order.violation(LiveRule.MAIL_LOST, f"the outbox has {found[kind]} × {kind}")
        elif found[kind] > most:
            yield order.violation(LiveRule.MAIL_UNEXPECTED, f"the outbox has {found[kind]} × {kind}")


def _mail_arrived(outcome: Outcome, orders: list[_Order]) -> Iterator[Violation]:
    """A message may arrive again, but only with its Message-ID. Any other id is in no outbox."""
    arrived = {letter.message_id for letter in outcome.letters}
    recipients = {}
    for order in orders:
        for number, mail in enumerate(order.record.mails):
            key = message_id(order.order_id, number)
            recipients[key] = (OWNER_EMAIL if mail.kind.is_for_owner else order.purchase.contact,)
            is_skipped = mail.state is MailState.SKIPPED and mail.kind in _MAY_BE_SKIPPED
            if not is_skipped and (mail.state is not MailState.SENT or key not in arrived):
                yield order.violation(LiveRule.MAIL_LOST, f"{mail.kind} is {mail.state}")
    for letter in outcome.letters:
        if recipients.get(letter.message_id) != letter.recipients:
            yield Violation(LiveRule.MAIL_UNEXPECTED, letter.message_id, f"to {', '.join(letter.recipients)}")
