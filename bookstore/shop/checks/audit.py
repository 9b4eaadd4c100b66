"""Checks the shop's guarantees on its real data, while orders continue.

The services cannot be read at one instant. So the audit reads the orders, then everything else, and then the orders
again. A difference counts only if its order was the same both times, because the other reads then lie in between.
audit_stock.py checks the stock in the same way.
"""

import contextlib
from collections.abc import Iterator, Sequence
from itertools import chain
from typing import Final

import msgspec

from bookstore.operation import order_archive
from bookstore.shop.checks import health
from bookstore.shop.checks.audit_sources import (
    Ledger,
    SimulatedPayments,
    read_journal,
    read_ledger,
    read_recent_events,
    read_reservations,
)
from bookstore.shop.checks.audit_stock import StockAudit
from bookstore.shop.connection import Shop
from bookstore.shop.errors import UnavailableError
from bookstore.shop.rules.accounts import audit as rules
from bookstore.shop.rules.accounts.audit import Broken, Rule
from bookstore.shop.rules.billing import bill_events, bill_rules
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales.orders import iter_orders
from bookstore.shop.storage import read_settings
from utils.domain.charge_audit import AuditedSale, ChargeRule, check_captures
from utils.domain.order_result import OrderState
from utils.pb.archive_pb2 import CheckArchiveResponse
from utils.text.money_text import display_amount

_IDS_PER_CALL: Final = 1_000


class Mismatch(msgspec.Struct, frozen=True):
    rule: Rule | ChargeRule
    # The order's id and number are empty if they are unknown, or if the mismatch is about no single order.
    order_id: str
    number: str
    detail: str

    def __str__(self) -> str:
        order = " ".join(filter(None, (self.number, self.order_id)))
        return ": ".join(filter(None, (order and f"order {order}", self.rule, self.detail)))


class Report(msgspec.Struct, frozen=True):
    """`notes` say what was not checked, and what deserves attention without being a mismatch."""

    orders: int
    payments: int
    mismatches: list[Mismatch]
    notes: list[str]
    # The number of books whose stock was compared with their movements.
    books: int = 0


class _Facts(msgspec.Struct, frozen=True, gc=False):
    """What the audit keeps of an order. The defaults describe an order that does not exist."""

    number: str = ""
    position: int = 0
    is_pending: bool = False
    sale: AuditedSale | None = None
    # None if no refund of the simulated payment was requested, and empty until it is complete.
    refund_code: str | None = None
    through_provider: tuple[int, int] = (0, 0)
    # None unless the order has a payment page.
    is_sandbox: bool | None = None
    broken: tuple[Broken, ...] = ()
    payment_id: str = ""


class _Orders(msgspec.Struct, frozen=True):
    """What the audit keeps of its first reading of the orders."""

    by_id: dict[str, _Facts]
    # The numbers of all invoices and credit notes.
    documents: list[str]
    shop_names: set[str]


class _Sources(msgspec.Struct, frozen=True):
    """What the orders are compared with."""

    journal: SimulatedPayments
    reserved: set[str]
    ledger: Ledger | None
    # The names under which this shop has taken payments. Other shops may use the same account.
    shop_names: set[str]


def audit(shop: Shop) -> Report:
    """Needs a Shop with the queue, the database and payment. Raises UnavailableError if something cannot be read."""
    archive = order_archive.check_archive(shop, thorough=True)
    stock_audit = StockAudit(shop)
    orders = _read_orders(shop, stock_audit)
    stock = stock_audit.finish(are_orders_lost=archive.missing > 0 or archive.has_accepted_loss)
    sources = _read_sources(shop, orders.shop_names, archive)

    confirmed, changing = _confirm(shop, _suspects(orders.by_id, sources), orders.by_id)
    lost = _accepted_as_lost(shop, [it.order_id for it in confirmed if not it.number])
    mismatches = [Mismatch(Rule.NOT_RECORDED, "", "", _loss_advice(archive.missing))] if archive.missing else []
    mismatches += [it for it in confirmed if it.order_id not in lost or it.rule in (Rule.RESERVED, Rule.HELD)]
    mismatches += [Mismatch(rule, "", "", detail) for rule, detail in stock.mismatches]

    notes = [problem.text for problem in health.archive_problems(archive)]
    for document, times in _misnumbered(shop, orders.documents).items():
        if times or not archive.has_accepted_loss:
            mismatches.append(Mismatch(Rule.NUMBERS, "", "", f"{document} is {'repeated' if times else 'missing'}"))
        else:
            notes.append(f"{document} was lost with the order records.")
    if archive.outdated_ids:
        lost_change = "The latest change, such as a shipment, a refund or an erasure, is lost for these orders"
        names = [orders.by_id.get(order_id, _Facts()).number or order_id for order_id in archive.outdated_ids]
        notes.append(f"{lost_change}: {', '.join(names)}.")
    notes += _notes(orders.by_id, sources, changing, len(lost))

    payments = len(sources.journal.captures)
    if sources.ledger is not None:
        payments += sum(map(len, sources.ledger.payments.values()))
    return Report(len(orders.by_id), payments, mismatches, notes + stock.notes, stock.books)


def _read_orders(shop: Shop, stock_audit: StockAudit) -> _Orders:
    orders = _Orders(by_id={}, documents=[], shop_names={read_settings(shop).name})
    for record in iter_orders(shop):
        stock_audit.add(record)
        orders.by_id[record.order_id] = _facts(record)
        orders.documents.extend(entry.document for entry in record.entries if entry.document)
        if record.order is not None and record.order.terms is not None:
            orders.shop_names.add(record.order.terms.shop_name)
    return orders


def _read_sources(shop: Shop, shop_names: set[str], archive: CheckArchiveResponse) -> _Sources:
    journal = read_journal(shop)
    if journal is None:
        advice = _loss_advice(archive.missing) if archive.missing else "try again later"
        raise UnavailableError(f"the payment service is rebuilding its journal: {advice}")
    return _Sources(journal, read_reservations(shop), read_ledger(shop), shop_names)


def _suspects(orders: dict[str, _Facts], sources: _Sources) -> dict[str, list[Broken]]:
    """Returns the rules that seem broken, by order id. It includes the ids that only a source knows."""
    paid = sources.ledger.payments if sources.ledger else {}
    mentioned = chain(sources.journal.captures, sources.journal.held, sources.reserved, paid)
    unknown = {order_id for order_id in mentioned if order_id not in orders}
    suspects = {}
    for order_id in chain(orders, sorted(unknown)):
        broken = list(_check(order_id, orders.get(order_id, _Facts()), sources))
        if broken:
            suspects[order_id] = broken
    return suspects


def _misnumbered(shop: Shop, documents: Sequence[str]) -> dict[str, int]:
    """An order can get a document after it was read, so a gap counts only if a second reading has it too."""
    if not (suspects := rules.misnumbered(documents)):
        return {}
    again = rules.misnumbered(entry.document for record in iter_orders(shop) for entry in record.entries)
    return {document: times for document, times in again.items() if document in suspects}


def _loss_advice(missing: int) -> str:
    return (
        f"PostgreSQL has lost {missing:,}; `restore --records` brings back the orders that a backup has."
        f" If no backup has them, run `audit --accept-lost-orders {missing}`"
    )


def _accepted_as_lost(shop: Shop, unlisted: Sequence[str]) -> set[str]:
    """The queue keeps the id of every evicted order, which tells a lost order from one that never existed."""
    lost: set[str] = set()
    for start in range(0, len(unlisted), _IDS_PER_CALL):
        archive = order_archive.check_archive(shop, order_ids=unlisted[start : start + _IDS_PER_CALL])
        if not archive.missing:
            lost.update(archive.evicted_ids)
    return lost


def _facts(record: ShopRecord) -> _Facts:
    order, bill = record.order, record.bill
    sale = None
    if record.state is OrderState.APPROVED and order is not None and order.instrument.method.is_simulated:
        sale = AuditedSale(order.amount_cents, record.confirmation_code)
    # The queue also presents a bill's full refund as `refund`, but the bill's rules check that one in every state.
    simulated_refund = record.refund if bill is None else None
    return _Facts(
        record.number,
        record.position,
        record.state is OrderState.PENDING,
        sale,
        None if simulated_refund is None else simulated_refund.refund_code,
        rules.through_provider(record),
        bill.is_sandbox if bill is not None and bill.session_id else None,
        (*rules.check_bill(record), *rules.check_entries(record)),
        "" if bill is None else bill.payment_id,
    )


def _is_evicted(order_id: str, order: _Facts, journal: SimulatedPayments) -> bool:
    """Whether the order's simulated payment is missing because a payment cluster keeps only the latest ones."""
    return order.sale is not None and order.position < journal.evicted_below and order_id not in journal.captures


def _check(order_id: str, order: _Facts, sources: _Sources) -> Iterator[Broken]:
    if order.is_pending:
        return
    yield from order.broken
    capture = sources.journal.captures.get(order_id)
    if not _is_evicted(order_id, order, sources.journal):
        yield from check_captures(order.sale, [] if capture is None else [capture])
    # A requested refund may or may not have reached the payment service.
    if capture is not None and order.refund_code != "":
        yield from rules.check_refund([order.refund_code] if order.refund_code else None, capture.refund_code)
    if order_id in sources.reserved:
        yield Rule.RESERVED, ""
    if order_id in sources.journal.held:
        yield Rule.HELD, ""
    if (ledger := sources.ledger) is None or order.is_sandbox not in (None, ledger.is_sandbox):
        return
    payments = ledger.payments.get(order_id, [])
    ours = [payment.amount_cents for payment in payments if payment.payment_id == order.payment_id]
    yield from rules.check_ledger(order.through_provider, ours, ledger.refunded_cents[order.payment_id])
    for payment in (it for it in payments if it.payment_id != order.payment_id):
        # The owner settles an unknown payment by refunding it.
        kept_cents = payment.amount_cents - ledger.refunded_cents[payment.payment_id]
        if kept_cents > 0 and payment.shop_name in sources.shop_names:
            amount = display_amount(kept_cents, payment.currency)
            yield Rule.UNKNOWN_PAYMENT, f"{amount} in {payment.payment_id}, paid as order {payment.order_number}"


def _confirm(shop: Shop, suspects: dict[str, list[Broken]], orders: dict[str, _Facts]) -> tuple[list[Mismatch], int]:
    """Returns the mismatches that work in flight does not explain, and the number of orders for which it does."""
    if not suspects:
        return [], 0
    changing: set[str] = set()
    # Whole records are large, so only those are kept that a recent event at the provider may explain.
    unlike_provider: list[ShopRecord] = []
    for record in iter_orders(shop):
        if record.order_id not in suspects:
            continue
        if _facts(record) != orders.get(record.order_id):
            changing.add(record.order_id)
        elif any(rule in (Rule.LEDGER, Rule.UNKNOWN_PAYMENT) for rule, _ in suspects[record.order_id]):
            unlike_provider.append(record)

    events = read_recent_events(shop) if unlike_provider else {}
    for record in unlike_provider:
        if _is_behind(record, events.get(record.order_id, ())):
            changing.add(record.order_id)

    mismatches = []
    for order_id, broken in suspects.items():
        if order_id not in changing:
            number = orders.get(order_id, _Facts()).number
            mismatches += [Mismatch(rule, order_id, number, detail) for rule, detail in broken]
    return mismatches, len(changing)


def _is_behind(record: ShopRecord, events: Sequence[bill_events.BillEvent]) -> bool:
    """Whether the order's amounts will change when the shop reads one of the provider's events."""
    if record.order is None or record.bill is None:
        return False
    for event in events:
        with contextlib.suppress(bill_events.BillRefusedError):
            after = msgspec.structs.replace(record, bill=bill_rules.apply(record.order, record.bill, event, 0))
            if rules.through_provider(after) != rules.through_provider(record):
                return True
    return False


def _notes(orders: dict[str, _Facts], sources: _Sources, changing: int, lost: int) -> list[str]:
    unsettled = sum(order.is_pending or order.refund_code == "" for order in orders.values())
    evicted = sum(_is_evicted(order_id, order, sources.journal) for order_id, order in orders.items())
    unchecked = {
        "orders in progress": changing + unsettled,
        "payments for lost orders": lost,
        "old simulated payments, which the payment service no longer keeps": evicted,
        **_unchecked_at_stripe(orders, sources),
    }
    return [f"Not checked: {what} ({count:,})." for what, count in unchecked.items() if count]


def _unchecked_at_stripe(orders: dict[str, _Facts], sources: _Sources) -> dict[str, int]:
    """Returns counts by their description."""
    modes = [order.is_sandbox for order in orders.values() if order.is_sandbox is not None]
    if sources.ledger is None:
        return {"orders with Stripe, because STRIPE_SECRET_KEY is not set": len(modes)}
    foreign = []
    for order_id, payments in sources.ledger.payments.items():
        if order_id not in orders:
            foreign += [payment for payment in payments if payment.shop_name not in sources.shop_names]
    other_shops = ", ".join(sorted({payment.shop_name for payment in foreign}))
    return {
        "orders from Stripe's other mode (sandbox or live)": modes.count(not sources.ledger.is_sandbox),
        f"payments at Stripe to other shops: {other_shops}": len(foreign),
    }
