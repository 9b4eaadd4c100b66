"""A chaos run of a live shop. Besides the processes, the fake Stripe and the mail server fail."""

import gc
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from email.parser import BytesHeaderParser
from pathlib import Path

import httpx
import msgspec

from bookstore.shop.rules.accounts.audit import through_provider
from bookstore.shop.rules.convert import order_record_from_proto
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.support.chaos.checker import Violation, check_orders
from tests.support.chaos.history import APPROVED, PENDING, REJECTED, Exchange, History, PaymentMethod
from tests.support.chaos.live.bank import Bank
from tests.support.chaos.live.cashier import Cashier
from tests.support.chaos.live.checker import OWNER_EMAIL, check_live
from tests.support.chaos.live.customer import Customer
from tests.support.chaos.live.journal import Account, CounterSale, Deed, Deeds, Letter, Outcome, ProviderRefund, Report
from tests.support.chaos.live.owner import Bookkeeper, Desk, Owner
from tests.support.chaos.live.providers import EmailFlows, Providers
from tests.support.chaos.live.stockkeeper import Stockkeeper
from tests.support.chaos.machines import possible_faults
from tests.support.chaos.observer import Observer
from tests.support.chaos.processes import Processes
from tests.support.chaos.run import Plan, Stage, responses_of
from tests.support.chaos.schedule import MAIL, STRIPE, Fault, Kind
from tests.support.chaos.shop_client import COLLECTION
from tests.support.chaos.verdict import ORDERS_MIN, Verdict
from tests.support.fake_stripe import FakeStripe
from tests.support.mail_server import MailServer
from tests.support.speed import PATIENCE
from tests.support.waiting import eventually
from utils.domain.delivery import DeliveryOption
from utils.domain.order import UnpaidLimits
from utils.pb.fulfilment_pb2 import ListOrdersRequest
from utils.pb.fulfilment_pb2_grpc import FulfilmentServiceStub
from utils.settings.schema import OnCollection, Prepayment, ShopSettings, Stripe, Tax

CYCLES = 110
CUSTOMERS = 8
OWNERS = 3
METHODS = {PaymentMethod.STRIPE: 70, PaymentMethod.PREPAYMENT: 20, PaymentMethod.ON_COLLECTION: 10}
SETTINGS = ShopSettings(
    name="Chaos Books",
    email=OWNER_EMAIL,
    url="https://shop.example",
    delivery=(*ShopSettings().delivery, DeliveryOption(COLLECTION, collect=True)),
    tax=Tax("0"),
    stripe=Stripe(),
    prepayment=Prepayment("Chaos Books", iban="GB82WEST12345698765432"),
    on_collection=OnCollection(),
    # All customers have one network address, and the owner leaves many bills unpaid.
    unpaid_limits=UnpaidLimits(per_client_address=1_000_000, in_total=1_000_000),
)
INTERVALS = {"BILL_READ_INTERVAL_S": "1", "PROVIDER_EVENTS_INTERVAL_S": "5"}
MAIL_HANG_S = 3.0
REQUIRED = (APPROVED, f"{REJECTED} out_of_stock", PENDING, *Deed)
# How long the actors may go on after the last fault, until everything in REQUIRED has happened.
LINGER_S = 120.0
# The run ends once the number of violations has not fallen for this long. A message can wait for a lease of 60 s, and
# then for a backoff of 60 s.
SETTLE_S = 150.0
_SETTLE_POLL_S = 2.0
# Only the refund of a simulated payment reaches these crash points.
_UNREACHABLE = ("queue-poll_refunds", "payment-compensate", "queue-complete_refund")
# The faults of the providers cause these alarms.
_EXPECTED_ALARMS = (
    "a bill needs the owner's attention",
    "Stripe's response cannot be read",
    "Stripe does not accept STRIPE_SECRET_KEY",
)


def run(plan: Plan, directory: Path, say: Callable[[str], None]) -> Verdict:
    """Starts a live shop in `directory`, runs `plan`, and saves the history, the evidence and the outcome there."""
    say(f"seed {plan.seed}; replay with: {plan.command}")
    with (
        FakeStripe() as stripe,
        MailServer(hang_s=MAIL_HANG_S) as mail,
        Processes(directory, stripe.environment | mail.environment | INTERVALS) as machines,
        Observer(machines) as observer,
    ):
        stage = Stage(plan, machines, observer, METHODS, say)
        observer.write_settings(SETTINGS)
        eventually(lambda: _is_live(machines.orchestrator_url), "the shop is live")
        history, deeds, desk = stage.recorder.history, Deeds(), Desk(stage.recorder)
        providers = Providers(plan.seed, stage.closing, stripe, mail)
        machines.provider_outages = {STRIPE: providers.take_stripe_down, MAIL: providers.take_mail_down}
        stage.healing.checks |= {"payment pages": _has_payment_page, "email": EmailFlows(mail)}
        customers = [Customer(plan.seed + number, stage, stripe, deeds) for number in range(CUSTOMERS)]
        *owners, last_owner = (
            Owner(plan.seed - number, stage.closing, desk=desk, observer=observer, stripe=stripe, deeds=deeds)
            for number in range(OWNERS + 1)
        )
        keeper = Stockkeeper(plan.seed, stage, machines, desk.shelf, deeds)
        bookkeeper = Bookkeeper(plan.seed + 1, stage.closing, desk=desk, observer=observer, stripe=stripe, deeds=deeds)
        bank = Bank(plan.seed + 2, stage.closing, desk=desk, observer=observer, stripe=stripe, deeds=deeds)
        cashier = Cashier(plan.seed + CUSTOMERS, stage, machines, desk.shelf, deeds)
        actors = [providers, *customers, *stage.browsers(), *owners, keeper, bookkeeper, bank, cashier]
        stage.perform(_faults(plan, machines), actors, lambda: _linger(history, deeds))
        world = World(observer, stripe, mail, desk.accounts, keeper, reports=desk.reports, counter_sales=cashier.sales)
        outcome, violations = settle(stage, world, providers, last_owner)
        evidence = stage.gather(directory)
    (directory / "outcome.json").write_bytes(msgspec.json.encode(outcome))
    evidence.alarms = [line for line in evidence.alarms if not any(alarm in line for alarm in _EXPECTED_ALARMS)]
    # No client of the storefront knows these orders. `check_live` has compared them with the cashier's notes.
    evidence.records = [record for record in evidence.records if record.order_id not in cashier.sales]
    verdict = stage.judge(evidence, check_orders(history, evidence) + violations)
    verdict = replace(verdict, deeds=deeds.counts(), required=REQUIRED)
    verdict = _with_figures(verdict, history, outcome, providers.faults())
    verdict = _with_counts(verdict, keeper.busy_refusals)
    for line in verdict.report():
        say(line)
    return verdict


class World:
    """Reads the state of the shop, of Stripe and of the mail server."""

    def __init__(
        self,
        observer: Observer,
        stripe: FakeStripe,
        mail: MailServer,
        accounts: dict[str, Account],
        keeper: Stockkeeper | None = None,
        *,
        reports: Sequence[Report] = (),
        counter_sales: Mapping[str, CounterSale] | None = None,
    ) -> None:
        self._keeper, self._reports, self._counter_sales = keeper, list(reports), dict(counter_sales or {})
        self._observer, self._stripe, self._mail, self._accounts = observer, stripe, mail, accounts
        self._letters: list[Letter] = []

    def settle_refunds(self) -> None:
        for refund in self._stripe.refunds():
            if refund["status"] == "pending":
                self._stripe.settle_refund(refund["id"])

    def win_disputes(self) -> None:
        """An open dispute suspends what the shop owes, so its refunds could never be checked."""
        for account in self._accounts.values():
            if account.dispute and account.dispute.is_undecided:
                account.dispute.drop(self._stripe)

    def outcome(self) -> Outcome:
        records = {record.order_id: record for record in self._records()}
        for message in self._mail.messages[len(self._letters) :]:
            self._letters.append(Letter(BytesHeaderParser().parsebytes(message.raw)["Message-ID"], message.recipients))
        tags = [refund["metadata"] for refund in self._stripe.refunds()]
        refunds = [ProviderRefund(tag.get("order_id", ""), tag.get("refund_id", "")) for tag in tags]
        stock, stockroom = self._observer.stock(), self._keeper.stockroom() if self._keeper else None
        ledger = self._stripe.ledger()
        return Outcome(
            records,
            stock,
            self._accounts,
            ledger,
            refunds,
            self._letters,
            stockroom,
            self._reports,
            self._counter_sales,
        )

    def _records(self) -> Iterator[ShopRecord]:
        request = ListOrdersRequest()
        while True:
            page = self._observer.ask_queue(FulfilmentServiceStub, "ListOrders", request)
            yield from map(order_record_from_proto, page.orders)
            if not page.next:
                return
            request.after = page.next


def _is_live(url: str) -> bool:
    return httpx.get(f"{url}/shop", trust_env=False, timeout=30).json().get("live", False)


def _has_payment_page(approvals: list[Exchange]) -> str:
    return "" if any(approval.bill_url for approval in approvals) else "no new order has one"


def _faults(plan: Plan, machines: Processes) -> Iterator[Fault]:
    for fault in plan.faults(possible_faults(machines)):
        if not (fault.kind is Kind.CRASH and fault.targets[0].node.startswith(_UNREACHABLE)):
            yield fault


def _linger(history: History, deeds: Deeds) -> None:
    """Makes a short run conclusive on any machine. If the time runs out, the verdict says what is missing."""

    def is_conclusive() -> bool:
        happened = responses_of(history) + deeds.counts()
        return len(history.order_ids()) >= ORDERS_MIN and all(happened[what] for what in REQUIRED)

    with suppress(AssertionError):
        eventually(is_conclusive, "everything has happened", LINGER_S)


def settle(stage: Stage, world: World, providers: Providers, owner: Owner) -> tuple[Outcome, list[Violation]]:
    """Ends what is still open outside the shop, until the shop has caught up or stops making progress."""
    fewest, deadline = None, 0.0
    world.win_disputes()
    while True:
        # The network's proxies run in this process. Collecting the garbage of a long run would stall them for long
        # enough to start elections.
        gc.freeze()
        providers.expire_pages()
        world.settle_refunds()
        outcome = world.outcome()
        violations = check_live(stage.recorder.history, outcome)
        if fewest is None or len(violations) < fewest:
            fewest, deadline = len(violations), time.monotonic() + SETTLE_S * PATIENCE
            stage.say(f"settling: {fewest} differences")
        if not violations or time.monotonic() > deadline:
            gc.unfreeze()
            return outcome, violations
        for record in outcome.records.values():
            if record.bill is not None:
                owner.repay(record, outcome.accounts.setdefault(record.order_id, Account()))
        time.sleep(_SETTLE_POLL_S)


def _with_figures(verdict: Verdict, history: History, outcome: Outcome, provider_faults: Counter[str]) -> Verdict:
    records, entries = outcome.records.values(), outcome.ledger.values()
    kinds = sorted(Kind, key=len, reverse=True)
    faults = Counter(next(kind for kind in kinds if fault.what.startswith(kind)) for fault in history.disturbances)
    states = Counter(f"{it.order.instrument.method} {it.bill.state}" for it in records if it.bill is not None)
    ours = [sum(through_provider(record)[column] for record in records) for column in (0, 1)]
    theirs = [sum(entry.paid for entry in entries), sum(entry.refunded for entry in entries)]
    distinct = len({letter.message_id for letter in outcome.letters})
    documents = [entry.document for record in records for entry in record.entries]
    details = (
        *(f"  {count:6} faults: {kind}" for kind, count in (*faults.most_common(), *sorted(provider_faults.items()))),
        *(f"  {count:6} bills: {state}" for state, count in sorted(states.items())),
        f"  {len(documents):6} entries, {sum(map(bool, documents))} of them with an invoice or a credit note",
        f"  {distinct:6} emails arrived, and {len(outcome.letters) - distinct} repeats",
        *(
            f"  {whose} ledger: {paid} cents paid, {refunded} refunded, {paid - refunded} kept"
            for whose, (paid, refunded) in (("Stripe's", theirs), ("the shop's", ours))
        ),
    )
    figures = {
        "provider_faults": provider_faults.total(),
        "stripe_net_cents": theirs[0] - theirs[1],
        "shop_net_cents": ours[0] - ours[1],
    }
    return replace(verdict, details=details, figures=figures)


def _with_counts(verdict: Verdict, busy: int) -> Verdict:
    made, missing = verdict.deeds[Deed.COUNTED], verdict.deeds[Deed.FOUND_MISSING]
    line = f"  {made:6} counts were made, {missing} found copies missing, and {busy} attempts were refused as busy"
    figures = {"counts": made, "counts_refused_as_busy": busy, "counts_with_missing_copies": missing}
    return replace(verdict, details=(*verdict.details, line), figures=verdict.figures | figures)
