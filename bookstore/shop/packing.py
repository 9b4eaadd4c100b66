"""Marks orders as shipped, and saves their packing slips as an HTML page. File errors are raised as OSError.

Marking an order assigns it to a packing list, and the first assignment wins, so two people who pack concurrently get
different orders. The page shows the orders that are assigned to the list. After a crash, the next call resumes the
unfinished packing list.
"""

import contextlib
import fcntl
import secrets
import threading
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from datetime import datetime
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, NotFoundError, RefusedError
from bookstore.shop.orders import FULFILMENT_TIMEOUT_S, OrderOutcome, bill_of, iter_orders, money, sandbox_warning
from bookstore.shop.slips import Parcel, render_slips
from utils.domain import spelling
from utils.domain.bill import Bill, BillState
from utils.domain.delivery import Delivery
from utils.domain.order_number import order_number
from utils.domain.settings import ShopSettings
from utils.durable_files import sync_directory, write_durably
from utils.pb.fulfilment_pb2 import MarkSentRequest, TakeBackSentRequest
from utils.pb.order_queue_pb2 import OrderRecord
from utils.rpc.convert import order_record_from_proto, queued_order_to_proto

# Slips contain names and addresses in clear text, so they are deleted after a day. `reprint` recreates a slip.
_SLIPS_KEPT_S: Final = 86_400.0
# This lock is needed because one thread may reprint a page while another deletes it.
_FILES_LOCK: Final = threading.Lock()
_UNPAID: Final = "waiting for payment"
_HELD: Final = "held by a notice"


class PackingResult(msgspec.Struct, frozen=True):
    """`page` is the saved HTML file, or None if there are no parcels. `notes` tell the packer what was skipped."""

    packing_list: str
    page: Path | None
    notes: Sequence[str]


def pack(
    shop: Shop,
    folder: Path,
    *,
    operator: str,
    only: Collection[str] | None = None,
    deliver: Callable[[PackingResult], None] = lambda _: None,
    settings: ShopSettings | None = None,
) -> PackingResult:
    """Packs all paid, unshipped orders, or those in `only`. Raises RefusedError if another call is using `folder`.

    If the process crashes before `deliver` returns, the next call resumes the packing list, so no slips are lost.
    """
    customers = shop.require_customers()
    with _open_packing_list(folder) as (name, is_resumed):
        notes = [f"Resumed the interrupted packing list {name}. Discard any earlier printout."] if is_resumed else []
        waiting = {record.order_id: record for record in iter_orders(shop, to_be_sent=True)}
        blocked = _blocked_orders(shop)
        skipped = sorted(set(only or ()) - waiting.keys())
        notes += [f"Order {order_id} is {blocked.get(order_id, 'not waiting to be shipped')}." for order_id in skipped]
        for cause, count in Counter(blocked.values() if only is None else ()).items():
            notes.append(f"{count} {'order is' if count == 1 else 'orders are'} {cause}.")
        for order_id, record in waiting.items():
            if only is not None and order_id not in only:
                continue
            if customers.delivery(record) is None:
                notes.append(f"Order {order_id} was not packed: its address cannot be decrypted with this key.")
                continue
            request = MarkSentRequest(order_id=order_id, operator=operator, packing_list=name)
            try:
                shop.run(shop.fulfilment.MarkSent, request, timeout=FULFILMENT_TIMEOUT_S)
            except RefusedError as error:
                # The order was refunded or held after we fetched the unshipped orders.
                notes.append(str(error))
            if warning := sandbox_warning(record):
                notes.append(f"Order {order_id} was {warning}.")
        result = reprint(shop, folder, name, settings)
        result = PackingResult(name, result.page, [*notes, *result.notes])
        deliver(result)
    return result


def reprint(shop: Shop, folder: Path, packing_list: str, settings: ShopSettings | None = None) -> PackingResult:
    """Saves the slips of an existing packing list, without changing any order."""
    customers, parcels, notes = shop.require_customers(), [], []
    for record in iter_orders(shop, packing_list=packing_list) if packing_list else ():
        if cause := _why_no_slip(record):
            notes.append(f"Order {record.order_id} has no slip: {cause}.")
        elif (delivery := customers.delivery(record)) is not None:
            parcels.append(_parcel(record, delivery))
        else:
            notes.append(f"Order {record.order_id} has no slip: the customer's data was erased.")
    if not parcels:
        return PackingResult(packing_list, None, notes)
    page = folder / f"{packing_list}.html"
    folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    delete_slips(folder, older_than_s=_SLIPS_KEPT_S)
    html = render_slips(packing_list, _by_urgency(parcels), settings)
    with _FILES_LOCK:
        write_durably(page, html)
    return PackingResult(packing_list, page, notes)


def mark_not_shipped(
    shop: Shop,
    order_ids: Sequence[str] = (),
    *,
    packing_list: str = "",
    operator: str,
    on_progress: Callable[[OrderOutcome], None] = lambda _: None,
) -> list[OrderOutcome]:
    """Marks the orders in `order_ids` and on `packing_list` as not shipped, continuing if one is refused."""
    listed = [record.order_id for record in iter_orders(shop, packing_list=packing_list)] if packing_list else []
    outcomes = []
    for order_id in dict.fromkeys((*order_ids, *listed)):
        # Say which packing list we expect, so that the order stays marked as shipped if it has moved to another one.
        expected = "" if order_id in order_ids else packing_list
        request = TakeBackSentRequest(order_id=order_id, operator=operator, packing_list=expected)
        try:
            record = shop.run(shop.fulfilment.TakeBackSent, request, timeout=FULFILMENT_TIMEOUT_S).record
            outcomes.append(OrderOutcome(order_id, None, record.sent.packing_list if record.HasField("sent") else None))
        except (InvalidInputError, NotFoundError, RefusedError) as error:
            outcomes.append(OrderOutcome(order_id, error))
        on_progress(outcomes[-1])
    return outcomes


def delete_slips(folder: Path, *, older_than_s: float = 0) -> None:
    with _FILES_LOCK:
        for path in folder.glob("*.html"):
            if path.stat().st_mtime <= time.time() - older_than_s:
                path.unlink()


def _blocked_orders(shop: Shop) -> dict[str, str]:
    """Returns the ids of the orders that will need packing later, each with the cause."""
    blocked = {}
    states = (BillState.DUE, BillState.PAID, BillState.REFUNDING, BillState.REFUND_OWED)
    for record in iter_orders(shop, bill_states=states):
        if record.HasField("sent") or (bill := bill_of(record)) is None:
            continue
        if bill.state is BillState.DUE:
            blocked[record.order_id] = _UNPAID
        elif bill.open_notices and order_record_from_proto(record).is_sold:
            blocked[record.order_id] = _HELD
    return blocked


def _why_no_slip(record: OrderRecord) -> str:
    if record.is_test:
        return "it is a test order"
    if record.HasField("refund") or (record.HasField("bill") and not order_record_from_proto(record).is_sold):
        return "it was refunded"
    if (bill_of(record) or Bill()).open_notices:
        return f"it is {_HELD}"
    return ""


def _parcel(record: OrderRecord, delivery: Delivery) -> Parcel:
    order, paid = record.order, ""
    if (bill := bill_of(record)) is not None:
        billed = order_record_from_proto(record)
        assert billed.order is not None, "an order with a bill has its content"
        order = queued_order_to_proto(replace(billed.order, items=billed.items_left))
        is_for_buyer = spelling.key(delivery.recipient) in ("", spelling.key(delivery.customer.name))
        # The slip of a gift shows no price.
        if is_for_buyer and not (delivery.gift_wrapping or delivery.gift_message):
            refunds_cents = bill.received_cents - bill.refundable_cents
            paid = money(record, bill.received_cents)
            paid += f", less refunds of {money(record, refunds_cents)}" if refunds_cents else ""
    return Parcel(order, delivery, order_number(record.position), paid)


def _by_urgency(parcels: list[Parcel]) -> list[Parcel]:
    """Groups the parcels by delivery option. The most expensive option is taken to be the fastest, and comes first."""
    charges: dict[str, int] = {}
    for order, delivery, *_ in parcels:
        charges[delivery.shipping_method] = max(order.shipping_cents, charges.get(delivery.shipping_method, 0))

    def rank(parcel: Parcel) -> tuple[bool, int, str]:
        return parcel.delivery.collect, -charges[parcel.delivery.shipping_method], parcel.delivery.shipping_method

    return sorted(parcels, key=rank)


@contextlib.contextmanager
def _open_packing_list(folder: Path) -> Iterator[tuple[str, bool]]:
    """Opens a new packing list or resumes an unfinished one, and yields (name, is_resumed).

    If the `with` block fails, the list stays unfinished, and the next call resumes it.
    """
    folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    with (folder / "lock").open("ab") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise RefusedError("Orders are already being packed here: wait until that has finished.") from None
        marker = folder / "unfinished"
        if not (is_resumed := marker.exists()):
            write_durably(marker, f"{datetime.now().astimezone():%Y-%m-%d}-{secrets.token_hex(3)}")
        yield marker.read_text(), is_resumed
        marker.unlink()
        sync_directory(folder)
