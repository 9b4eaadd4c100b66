"""The checker of live runs accepts a correct run, and finds each kind of violation."""

from collections import Counter
from collections.abc import Callable

import pytest
from msgspec.structs import replace

from bookstore.shop.books.levels import Level
from bookstore.shop.checks.audit_stock import StockReport
from bookstore.shop.extensions.orchestrator.mail.message import message_id
from bookstore.shop.rules.accounts import audit
from bookstore.shop.rules.accounts.ledger import Posting, entries_of, posted
from bookstore.shop.rules.billing.bill_events import WHOLE, Refund, refund_id_of
from bookstore.shop.rules.record.bill import Bill, BillNotice, BillRefund, Closing, RefundState
from bookstore.shop.rules.record.disputes import Dispute, DisputeStatus
from bookstore.shop.rules.record.mail import Mail, MailKind, MailState
from bookstore.shop.rules.record.shop_record import SentMark, ShopRecord
from tests.support.chaos.checker import Rule
from tests.support.chaos.history import APPROVED, REJECTED, Exchange, History, PaymentMethod, Purchase, Route
from tests.support.chaos.live.checker import OWNER_EMAIL, LiveRule, check_live
from tests.support.chaos.live.journal import (
    Account,
    BankCase,
    Count,
    CounterSale,
    Letter,
    Outcome,
    ProviderRefund,
    Report,
    StockEntry,
    Stockroom,
)
from tests.support.fake_stripe import Entry
from utils.domain import order as domain
from utils.domain.movements import MovementKind
from utils.domain.order_result import OrderState

BOOK = "Book A"
PART = Refund("part", "chaos", restock=True, copies={BOOK: 1})
PART_ID = refund_id_of("sold", PART.key)


class Run:
    """A correct run. Each order is for two copies at 10.00, and its id says what became of it."""

    def __init__(self) -> None:
        self.history = History({BOOK: 10})
        entries = [StockEntry(BOOK, MovementKind.DELIVERY, 1, "a"), StockEntry(BOOK, MovementKind.COUNT, -1, "b")]
        self.room = Stockroom(
            {BOOK: 9}, entries, [Count(BOOK, 11, 11)], {BOOK: Level(7, 2)}, entries.copy(), StockReport(1, [], [])
        )
        self.outcome = Outcome({}, {BOOK: 7}, {}, {}, [], [], self.room)
        refund = BillRefund(PART_ID, 1000, RefundState.SUCCEEDED, {BOOK: 1}, restock=True, restocked=True)
        self._add(
            "sold",
            PaymentMethod.STRIPE,
            Bill(2000, session_id="cs_1", url="page 1", received_cents=2000, is_paid=True, refunds=(refund,)),
            Account(requests={PART.key: PART}, accepted={PART.key}, paid_when_packed_cents=2000),
            (MailKind.RECEIPT, MailKind.NEW_ORDER, MailKind.SHIPPED, MailKind.REFUNDED),
        )
        self.change_record("sold", sent=SentMark("chaos", "list", 0))
        self.change_entry("sold", 1, document="INV-000001")
        self.change_entry("sold", 2, document="CN-000001")
        self.outcome.ledger["sold"] = Entry("eur", [2000], [1000])
        self.outcome.refunds.append(ProviderRefund("sold", PART_ID))
        lapsed = Bill(2000, session_id="cs_2", url="page 2", closing=Closing.EXPIRED, restocked=True)
        self._add("lapsed", PaymentMethod.STRIPE, lapsed, Account(), (MailKind.LAPSED,))
        manual = (MailKind.INSTRUCTIONS, MailKind.NEW_ORDER)
        self._add("due", PaymentMethod.ON_COLLECTION, Bill(2000, collecting=True), Account(), manual)
        repaid = (BillRefund("r", 500, RefundState.REPAID),)
        self._add(
            "paid late",
            PaymentMethod.PREPAYMENT,
            Bill(2000, received_cents=500, closing=Closing.CANCELLED, restocked=True, refunds=repaid),
            Account(received_cents=500, repaid_cents=500),
            (*manual, MailKind.LAPSED, MailKind.REFUNDED),
        )

    def _add(self, name: str, method: PaymentMethod, bill: Bill, account: Account, kinds: tuple[MailKind, ...]) -> None:
        purchase = self.history.purchases[name] = Purchase(name, {BOOK: 2}, method, 0, 2000)
        self.tell(name, bill_state="due", bill_url=bill.url)
        instrument = domain.PaymentInstrument(domain.PaymentMethod(method), "", "")
        order = domain.QueuedOrder(name, (domain.PricedItem(BOOK, 2, 1000),), 0, 2000, instrument)
        mails = tuple(Mail(kind, MailState.SENT) for kind in kinds)
        self.outcome.records[name] = ShopRecord(name, OrderState.APPROVED, 1, b"", order=order, bill=bill, mails=mails)
        self.outcome.accounts[name] = account
        for number, kind in enumerate(kinds):
            recipient = OWNER_EMAIL if kind.is_for_owner else purchase.contact
            self.outcome.letters.append(Letter(message_id(name, number), (recipient,)))

    def tell(self, name: str, status: str = APPROVED, **fields: object) -> None:
        self.history.exchanges.append(Exchange(name, Route.ORDER, 0, 0, 200, "", name, status, **fields))

    def change_record(self, name: str, **fields: object) -> None:
        self.outcome.records[name] = replace(self.outcome.records[name], **fields)

    def change_bill(self, name: str, **fields: object) -> None:
        self.change_record(name, bill=replace(self.outcome.records[name].bill, **fields))

    def change_refund(self, name: str, times: int = 1, **fields: object) -> None:
        self.change_bill(name, refunds=(replace(self.outcome.records[name].bill.refunds[0], **fields),) * times)

    def change_entry(self, name: str, index: int, **fields: object) -> None:
        entries = list(entries_of(self.outcome.records[name]))
        entries[index] = replace(entries[index], **fields)
        self.change_record(name, entries=tuple(entries))

    def change_account(self, name: str, **fields: object) -> None:
        vars(self.outcome.accounts[name]).update(fields)

    def change_first_mail(self, name: str, state: MailState) -> None:
        first, *others = self.outcome.records[name].mails
        self.change_record(name, mails=(replace(first, state=state), *others))

    def charge(self, name: str, payments: list[int], refunds: list[int] | None = None) -> None:
        self.outcome.ledger[name] = Entry("eur", payments, refunds or [])

    def lose_dispute(self) -> "Run":
        """The bank takes back the unrefunded 10.00, which Stripe shows as 10.79."""
        lost = Dispute("du_1", DisputeStatus.LOST, 1079, is_converted=True)
        self.change_bill("sold", stored_disputes=(lost,), notices=(BillNotice("du_1 lost", ""),))
        record = self.outcome.records["sold"]
        mails = (*record.mails, Mail(MailKind.ATTENTION, MailState.SKIPPED))
        self.change_record("sold", entries=posted(record, record.entries, Posting(0)), mails=mails)
        self.change_entry("sold", -1, document="CN-000002")
        self.change_account("sold", dispute=BankCase("du_1", DisputeStatus.LOST, 1000))
        self.outcome.ledger["sold"].chargebacks.append(1079)
        return self

    def sell_at_counter(self, **notes: object) -> "Run":
        """Sells two more copies for cash. `notes` replace the cashier's."""
        order = replace(self.outcome.records["due"].order, terms=domain.BillTerms(tender=domain.Tender.CASH))
        bill, sent = Bill(2000, received_cents=2000, is_paid=True), SentMark("chaos", "list", 0, is_collected=True)
        self.outcome.records["till"] = ShopRecord(
            "till", OrderState.APPROVED, 1, b"", order=order, bill=bill, sent=sent
        )
        self.change_entry("till", 1, document="INV-000002")
        self.history.initial_stock[BOOK] += 2
        self.outcome.counter_sales["till"] = sale = CounterSale(domain.Tender.CASH, 2000, Counter({BOOK: 2}))
        vars(sale).update(notes)
        return self

    def broken_rules(self) -> set[Rule | LiveRule]:
        return {violation.rule for violation in check_live(self.history, self.outcome)}


def test_a_correct_run_passes_with_repeated_and_outdated_email() -> None:
    run = Run()
    run.outcome.letters.append(run.outcome.letters[0])
    run.change_first_mail("paid late", MailState.SKIPPED)
    assert run.broken_rules() == set()


def test_a_run_without_a_stockkeeper_is_checked_against_the_initial_stock() -> None:
    run = Run()
    run.outcome.stockroom = None
    assert run.broken_rules() == set()
    run.history.initial_stock[BOOK] = 2
    assert run.broken_rules() == {Rule.OVERSOLD, Rule.STOCK}


def test_a_correct_run_passes_with_a_lost_dispute_and_a_counter_sale() -> None:
    assert Run().lose_dispute().sell_at_counter().broken_rules() == set()


MISTAKES: dict[str, tuple[Rule | LiveRule, Callable[[Run], object]]] = {
    "no bill": (Rule.NOT_RECORDED, lambda run: run.change_record("due", bill=None)),
    "two charges": (Rule.CHARGED_TWICE, lambda run: run.charge("sold", [2000, 2000], [1000, 2000])),
    "another amount": (Rule.CHARGED_WRONGLY, lambda run: run.charge("lapsed", [1999], [1999])),
    "a second link": (LiveRule.TWO_LINKS, lambda run: run.tell("sold", bill_url="page 3")),
    "a payment unknown to the shop": (LiveRule.LEDGER, lambda run: run.charge("lapsed", [2000])),
    "a refund one cent short": (LiveRule.LEDGER, lambda run: run.charge("sold", [2000], [999])),
    "a lost transfer": (LiveRule.LEDGER, lambda run: run.change_account("due", received_cents=1)),
    "a lost repayment": (LiveRule.LEDGER, lambda run: run.change_account("sold", repaid_cents=1)),
    "paid without money": (LiveRule.WRONGLY_PAID, lambda run: run.change_bill("due", is_paid=True)),
    "called paid": (LiveRule.WRONGLY_PAID, lambda run: run.tell("lapsed", bill_state="paid")),
    "confirmed unpaid": (LiveRule.WRONGLY_PAID, lambda run: run.tell("due", confirmation_code="PAY-1")),
    "due despite its money": (LiveRule.PAYMENT_IGNORED, lambda run: run.change_account("due", received_cents=2000)),
    "shipped and due": (
        LiveRule.SHIPPED_UNPAID,
        lambda run: run.change_record("due", sent=SentMark("chaos", "list", 0)),
    ),
    "paid after packing": (LiveRule.SHIPPED_UNPAID, lambda run: run.change_account("sold", paid_when_packed_cents=0)),
    "money without an order": (LiveRule.MONEY_KEPT, lambda run: run.charge("unknown", [2000])),
    "money for a lapsed order": (LiveRule.MONEY_KEPT, lambda run: run.charge("lapsed", [2000])),
    "money for a cancelled order": (LiveRule.MONEY_KEPT, lambda run: run.change_account("paid late", repaid_cents=499)),
    "too much returned": (LiveRule.REFUNDED_TOO_MUCH, lambda run: run.change_account("sold", repaid_cents=1001)),
    "a partial refund lost": (Rule.NOT_REFUNDED, lambda run: run.change_bill("sold", refunds=())),
    "a whole refund lost": (Rule.NOT_REFUNDED, lambda run: run.outcome.accounts["sold"].accepted.add(WHOLE)),
    "twice in the bill": (LiveRule.REFUNDED_TWICE, lambda run: run.change_refund("sold", times=2)),
    "twice at Stripe": (LiveRule.REFUNDED_TWICE, lambda run: run.outcome.refunds.append(run.outcome.refunds[0])),
    "no request": (Rule.REFUNDED_FOR_NOTHING, lambda run: run.outcome.accounts["sold"].requests.clear()),
    "another refund amount": (Rule.REFUND_CONTRADICTED, lambda run: run.change_refund("sold", amount_cents=999)),
    "other copies": (Rule.REFUND_CONTRADICTED, lambda run: run.change_refund("sold", copies={BOOK: 2})),
    "not restocked": (Rule.REFUND_CONTRADICTED, lambda run: run.change_refund("sold", restock=False)),
    "a step is left": (LiveRule.UNSETTLED, lambda run: run.change_bill("lapsed", restocked=False)),
    "a page is still due": (LiveRule.UNSETTLED, lambda run: run.change_bill("lapsed", closing=None)),
    "money is still owed": (LiveRule.UNSETTLED, lambda run: run.change_refund("paid late", state=RefundState.OWED)),
    "no notice": (
        LiveRule.DISPUTE_MISSED,
        lambda run: run.change_account("sold", dispute=BankCase("du_1", DisputeStatus.WON)),
    ),
    "another outcome": (
        LiveRule.DISPUTE_MISSED,
        lambda run: run.lose_dispute().change_account("sold", dispute=BankCase("du_1", DisputeStatus.BLOCKED)),
    ),
    "not held again": (
        LiveRule.DISPUTE_MISSED,
        lambda run: run.lose_dispute().change_bill("sold", notices=(BillNotice("du_1 lost", "", released=True),)),
    ),
    "the converted amount booked": (
        LiveRule.CHARGEBACK,
        lambda run: run.lose_dispute().change_entry("sold", -2, amount_cents=-1079),
    ),
    "a chargeback unknown to the shop": (
        LiveRule.CHARGEBACK,
        lambda run: run.outcome.ledger["sold"].chargebacks.append(1),
    ),
    "the wrong tender": (LiveRule.COUNTER, lambda run: run.sell_at_counter(tender=domain.Tender.TERMINAL)),
    "a return lost": (LiveRule.COUNTER, lambda run: run.sell_at_counter(kept=Counter({BOOK: 1}))),
    "a refused sale made": (LiveRule.COUNTER, lambda run: run.sell_at_counter(paid_cents=0, kept=Counter())),
    "a counter sale lost": (LiveRule.COUNTER, lambda run: run.sell_at_counter().outcome.records.pop("till")),
    "rejected with stock": (
        Rule.WRONGLY_REJECTED,
        lambda run: run.tell("due", REJECTED, reason_codes=("out_of_stock",)),
    ),
    "a copy lost": (Rule.STOCK, lambda run: run.outcome.stock.update({BOOK: 6})),
    "a copy returned twice": (Rule.STOCK, lambda run: run.outcome.stock.update({BOOK: 8})),
    "more kept than there were": (Rule.OVERSOLD, lambda run: run.history.initial_stock.update({BOOK: 1})),
    "a missing copy that was never lost": (Rule.STOCK, lambda run: run.room.levels.update({BOOK: Level(7, 3, 1)})),
    "a committed copy on sale": (LiveRule.SHELF, lambda run: run.room.shelf.update({BOOK: 8})),
    "a count from a wrong number": (LiveRule.SHELF, lambda run: run.room.counts.append(Count(BOOK, 7, 9))),
    "a movement lost": (LiveRule.MOVEMENT, lambda run: run.room.movements.pop()),
    "a movement repeated": (LiveRule.MOVEMENT, lambda run: run.room.movements.append(run.room.entries[0])),
    "a mismatch": (LiveRule.AUDIT, lambda run: run.room.audit.mismatches.append((audit.Rule.MOVEMENTS, BOOK))),
    "a book not audited": (LiveRule.AUDIT, lambda run: setattr(run.room, "audit", StockReport(0, [], []))),
    "a wrong payment entry": (LiveRule.ENTRIES, lambda run: run.change_entry("sold", 0, amount_cents=1999)),
    "a wrong sale entry": (LiveRule.ENTRIES, lambda run: run.change_entry("sold", 1, amount_cents=1999)),
    "no invoice": (LiveRule.NUMBERS, lambda run: run.change_entry("sold", 1, document="")),
    "a gap": (LiveRule.NUMBERS, lambda run: run.change_entry("sold", 1, document="INV-000002")),
    "a repeated number": (LiveRule.NUMBERS, lambda run: run.change_entry("sold", 2, document="INV-000001")),
    "entries after the report": (LiveRule.REPORT, lambda run: run.outcome.reports.append(Report(0, 1, []))),
    "not in the outbox": (LiveRule.MAIL_LOST, lambda run: run.change_record("lapsed", mails=())),
    "not at the server": (LiveRule.MAIL_LOST, lambda run: run.outcome.letters.pop()),
    "still waiting": (LiveRule.MAIL_LOST, lambda run: run.change_first_mail("sold", MailState.WAITING)),
    "a receipt skipped": (LiveRule.MAIL_LOST, lambda run: run.change_first_mail("sold", MailState.SKIPPED)),
    "a repeat with a new id": (
        LiveRule.MAIL_UNEXPECTED,
        lambda run: run.outcome.letters.append(Letter("<new@id>", ("sold@example.com",))),
    ),
    "another recipient": (
        LiveRule.MAIL_UNEXPECTED,
        lambda run: run.outcome.letters.append(Letter(message_id("sold", 0), ("due@example.com",))),
    ),
    "a receipt without a payment": (
        LiveRule.MAIL_UNEXPECTED,
        lambda run: run.change_record("due", mails=(*run.outcome.records["due"].mails, Mail(MailKind.RECEIPT))),
    ),
}


@pytest.mark.parametrize("mistake", MISTAKES)
def test_a_mistake_is_found(mistake: str) -> None:
    rule, make = MISTAKES[mistake]
    run = Run()
    make(run)
    assert rule in run.broken_rules()


def test_every_rule_is_broken_by_some_mistake() -> None:
    assert set(LiveRule) <= {rule for rule, _ in MISTAKES.values()}
