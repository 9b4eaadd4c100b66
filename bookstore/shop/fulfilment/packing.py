"""Marks orders as shipped or ready, and saves their packing slips as an HTML page. File errors are raised as OSError.

Marking an order assigns it to a packing list, and the first assignment wins, so two people who pack concurrently get
different orders. The page shows the orders that are assigned to the list. After a crash, the next call resumes the
unfinished packing list.
"""

import contextlib
import fcntl
import itertools
import re
import secrets
import threading
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, NotFoundError, RefusedError
from bookstore.shop.fulfilment import collection, parcels
from bookstore.shop.fulfilment.clearance import Clearance, check_clearance, require_clearance
from bookstore.shop.fulfilment.slips import as_page
from bookstore.shop.rules.changes.fulfilment import Pack, Ship, Unship
from bookstore.shop.rules.orders.order_lists import LISTS
from bookstore.shop.rules.record.bill import BillState
from bookstore.shop.rules.record.order_states import UNSENT, FulfilmentState, PaymentState
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales.order_facts import is_counter_sale, sandbox_warning
from bookstore.shop.sales.orders import (
    PAGE_SIZE_MAX,
    OrderFilter,
    OrderOutcome,
    get_order,
    get_orders,
    iter_matching,
    iter_orders,
)
from bookstore.shop.sales.reports import today
from utils.domain.delivery import TRACKING_URL_LENGTH_MAX, is_tracking, is_tracking_url
from utils.rpc.skipped_orders import SkippedOrders
from utils.settings.schema import ShopSettings
from utils.storage.durable_files import sync_directory, write_durably

# Slips contain names and addresses in clear text, so they are deleted after a day. `reprint` recreates a slip.
_SLIPS_KEPT_S: Final = 86_400.0
_PAGE_NAME: Final = re.compile(r"(slips|\d{4}-\d\d-\d\d-[0-9a-f]{6})\.html")
# This lock is needed because one thread may reprint a page while another deletes it.
_FILES_LOCK: Final = threading.Lock()
_OPEN_BILLS: Final = (BillState.DUE, BillState.PAID, BillState.REFUNDING, BillState.REFUND_OWED)
_NOT_WAITING: Final = "not waiting to be shipped"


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
    """Packs all orders that need it, or those in `only`. Raises RefusedError if another call is using `folder`.

    If the process crashes before `deliver` returns, the next call resumes the packing list, so no slips are lost.
    """
    customers = shop.require_customers()
    time_zone = settings.time_zone if settings else ""
    with _open_packing_list(folder, time_zone) as (name, is_resumed):
        notes: list[str] = []
        if is_resumed:
            notes.append(f"Resumed the interrupted packing list {name}. Discard any earlier printout.")
        chosen, skipped = _all_to_pack(shop) if only is None else _named_to_pack(shop, only)
        notes += skipped

        unfillable = parcels.unfillable_orders(shop, chosen)
        clearance = check_clearance(shop, chosen)
        for record in chosen:
            if customers.delivery(record) is None:
                notes.append(f"Order {record.number} was not packed: {parcels.WRONG_KEY}.")
            elif record.order_id in unfillable:
                notes.append(f"Order {record.number} was not packed: {parcels.MISSING}.")
            elif obstacle := clearance.obstacle(record):
                notes.append(f"Order {record.number} was not packed: {obstacle}.")
            else:
                notes += _pack_order(shop, record, clearance, operator=operator, packing_list=name)

        printed = reprint(shop, folder, name, settings)
        result = PackingResult(packing_list=name, page=printed.page, notes=[*notes, *printed.notes])
        deliver(result)
    return result


def _pack_order(shop: Shop, record: ShopRecord, clearance: Clearance, *, operator: str, packing_list: str) -> list[str]:
    """Marks the order as packed, and returns the notes for the packer."""
    notes = []
    try:
        packed = mark_packed(shop, record, clearance, operator=operator, packing_list=packing_list)
        if packed.fulfilment is FulfilmentState.READY:
            notes.append(f"Order {record.number} is marked as ready for collection.")
    except RefusedError as error:
        # The order was refunded or held after we fetched the unshipped orders.
        notes.append(str(error))
    warning = sandbox_warning(record)
    if warning:
        notes.append(f"Order {record.number} was {warning}.")
    if record.open_withdrawals:
        notes.append(f"Order {record.number} has an unverified withdrawal. Ask the customer before it leaves.")
    return notes


def _all_to_pack(shop: Shop) -> tuple[list[ShopRecord], list[str]]:
    """Returns the orders that need packing, oldest first, and notes that count those that will need it later."""
    skipped = SkippedOrders()
    waiting = list(orders_to_pack(shop, skipped=skipped))
    # A shipped order's bill stays paid for ever, but only an order that is in the shop has committed copies.
    billed = iter_orders(shop, bill_states=_OPEN_BILLS, has_committed_copies=True, skipped=skipped)
    # An order with a simulated payment has no bill, and only a withdrawal holds it.
    withdrawn = iter_matching(shop, OrderFilter(lists=("withdrawn",)), skipped=skipped)
    causes = {record.order_id: _why_blocked(record) for record in itertools.chain(billed, withdrawn)}
    notes = skipped_notes(skipped)
    for cause, count in Counter(filter(None, causes.values())).items():
        orders_are = "order is" if count == 1 else "orders are"
        notes.append(f"{count} {orders_are} {cause}.")
    return waiting, notes


def _named_to_pack(shop: Shop, order_ids: Collection[str]) -> tuple[list[ShopRecord], list[str]]:
    """Returns those of the orders that need packing, oldest first, and a note about each of the others."""
    records = get_orders(shop, order_ids)
    waiting = []
    notes = []
    for order_id in sorted(set(order_ids)):
        record = records.get(order_id)
        if record is None:
            notes.append(f"Order {order_id} is {_NOT_WAITING}.")
        elif LISTS["to-pack"](record):
            waiting.append(record)
        else:
            notes.append(f"Order {record.number} is {_why_blocked(record) or _NOT_WAITING}.")
    return sorted(waiting, key=lambda record: record.position), notes


def skipped_notes(skipped: SkippedOrders) -> list[str]:
    return [f"Order {order.number} was left out, because {order.cause}." for order in skipped]


def _why_blocked(record: ShopRecord) -> str:
    """Returns "" unless the order will need packing later."""
    if record.fulfilment not in (FulfilmentState.WAITING, FulfilmentState.HELD):
        return ""
    is_unpaid = record.payment is PaymentState.DUE and not parcels.is_paid_on_collection(record)
    return parcels.UNPAID if is_unpaid and not record.is_withdrawn else parcels.hold_of(record)


def orders_to_pack(
    shop: Shop, page_size: int = PAGE_SIZE_MAX, *, skipped: SkippedOrders | None = None
) -> Iterator[ShopRecord]:
    return iter_matching(shop, OrderFilter(lists=("to-pack",)), page_size=page_size, skipped=skipped)


def reprint(shop: Shop, folder: Path, packing_list: str, settings: ShopSettings | None = None) -> PackingResult:
    """Saves the slips of an existing packing list, without changing any order."""
    records = iter_orders(shop, packing_list=packing_list) if packing_list else ()
    return _save(folder, packing_list, parcels.printout(shop, records, settings, packing_list))


def save_slips(
    shop: Shop, folder: Path, only: Collection[str] | None = None, settings: ShopSettings | None = None
) -> PackingResult:
    """Saves the slips of all orders that are to be packed, or of those in `only`, without changing any order."""
    skipped = SkippedOrders()
    if only is None:
        records = list(orders_to_pack(shop, skipped=skipped))
    else:
        found = get_orders(shop, only)
        # `get_order` raises the error about an unknown order.
        records = [found.get(each) or get_order(shop, each) for each in only]
    saved = _save(folder, "", parcels.printout(shop, records, settings))
    return replace(saved, notes=[*skipped_notes(skipped), *saved.notes])


def mark_shipped(
    shop: Shop,
    order_id: str,
    *,
    operator: str,
    tracking_url: str = "",
    packing_list: str = "",
    confirm: str = "",
) -> ShopRecord:
    """Marks an order as shipped, on a packing list of its own unless one is named. Idempotent.

    `tracking_url` is a tracking link or a tracking number, and replaces that of an order that is already shipped.
    Without it, an order for collection is marked as collected. Raises RefusedError if the order cannot be shipped.
    See `require_clearance` for `confirm`.
    """
    record = get_order(shop, order_id)
    name = packing_list or new_packing_list()
    if parcels.is_for_collection(shop, record) and not (tracking_url or record.is_sent):
        return collection.mark_collected(shop, order_id, operator=operator, packing_list=name, confirm=confirm)
    if record.fulfilment is FulfilmentState.HELD:
        raise RefusedError(f"order {record.number} cannot be shipped: it is {parcels.hold_of(record)}")
    if record.fulfilment is FulfilmentState.RETURNED:
        raise RefusedError(f"order {record.number} cannot be shipped: it is cancelled, and its books have come back")
    if record.fulfilment is FulfilmentState.COLLECTED and tracking_url:
        raise RefusedError(f"order {record.number} was collected, so it has no parcel to track")
    if order_id in parcels.unfillable_orders(shop, [record]):
        raise RefusedError(f"order {record.number} cannot be shipped: {parcels.MISSING}")
    if tracking_url and tracking_url == record.tracking_url:
        # If release 1.1 encrypted the link, the queue might take it for new, and email it again.
        return record
    _check_tracking(tracking_url)
    shipped_by = require_clearance(shop, record, operator=operator, confirm=confirm)
    return shop.change(order_id, Ship(name, tracking_url), operator=shipped_by)


def mark_packed(
    shop: Shop, record: ShopRecord, clearance: Clearance, *, operator: str, packing_list: str, tracking_url: str = ""
) -> ShopRecord:
    """Marks one order of a batch as shipped, or as ready for collection. Raises RefusedError.

    The caller first checks the whole batch, with `unfillable_orders` and `check_clearance`.
    """
    is_for_collection = parcels.is_for_collection(shop, record)
    if obstacle := clearance.obstacle(record):
        mark = "ready" if is_for_collection else "shipped"
        raise RefusedError(f"order {record.number} was not marked as {mark}: {obstacle}")
    if is_for_collection:
        return shop.change(record.order_id, Pack(packing_list), operator=operator)
    _check_tracking(tracking_url)
    return shop.change(record.order_id, Ship(packing_list, tracking_url), operator=operator)


def _check_tracking(tracking_url: str) -> None:
    if tracking_url and not is_tracking(tracking_url):
        link = f"a web address that starts with https://, and has at most {TRACKING_URL_LENGTH_MAX:,} characters"
        message = f"enter a tracking number, such as RR123456785GB, or a link. A link must be {link}"
        raise InvalidInputError(message, argument="tracking_url")


def tracking_label(text: str) -> str:
    return "tracking link" if is_tracking_url(text) else "tracking number"


def new_packing_list(time_zone: str = "") -> str:
    return f"{today(time_zone)}-{secrets.token_hex(3)}"


def mark_not_shipped(
    shop: Shop,
    order_ids: Sequence[str] = (),
    *,
    packing_list: str = "",
    operator: str,
    on_progress: Callable[[OrderOutcome], None] = lambda _: None,
) -> list[OrderOutcome]:
    """Marks the orders in `order_ids` and on `packing_list` as not shipped, continuing if one is refused.

    An order for collection loses both its marks, so that it is packed again. If it has been collected since it was on
    `packing_list`, it is refused.
    """
    listed = [record.order_id for record in iter_orders(shop, packing_list=packing_list)] if packing_list else []
    outcomes = []
    for order_id in dict.fromkeys((*order_ids, *listed)):
        # Say which packing list we expect, so that the order stays marked as shipped if it has moved to another one.
        expected = "" if order_id in order_ids else packing_list
        try:
            record = _unpack(shop, get_order(shop, order_id), operator, expected)
            outcomes.append(OrderOutcome(order_id, None, record.packing_list or None, record.number))
        except (InvalidInputError, NotFoundError, RefusedError) as error:
            outcomes.append(OrderOutcome(order_id, error))
        on_progress(outcomes[-1])
    return outcomes


def _unpack(shop: Shop, record: ShopRecord, operator: str, expected: str) -> ShopRecord:
    if is_counter_sale(record):
        raise RefusedError(f"order {record.number} is a counter sale, so record its return instead")
    if record.fulfilment not in UNSENT:
        record = shop.change(record.order_id, Unship(expected), operator=operator)
    if record.ready and expected in ("", record.ready.packing_list):
        return collection.mark_not_ready(shop, record.order_id, operator=operator)
    return record


def delete_slips(folder: Path, *, older_than_s: float = 0) -> None:
    with _FILES_LOCK:
        for path in folder.glob("*.html*"):
            # The folder may hold the owner's files too. An interrupted write leaves a temporary file.
            if not _PAGE_NAME.fullmatch(path.name.removesuffix(".partial")):
                continue
            # Another process may delete the same file.
            with contextlib.suppress(FileNotFoundError):
                if not older_than_s or path.stat().st_mtime <= time.time() - older_than_s:
                    path.unlink()


def _save(folder: Path, packing_list: str, slips: parcels.Printout) -> PackingResult:
    notes = [f"Order {it.number} has no slip: {cause}." for it, cause in slips.without_slip]
    if not slips.records:
        return PackingResult(packing_list, None, notes)
    name = f"{packing_list}.html"
    # A program may give a list any name, but `delete_slips` must recognise the page.
    page = folder / (name if _PAGE_NAME.fullmatch(name) else "slips.html")
    folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    delete_slips(folder, older_than_s=_SLIPS_KEPT_S)
    with _FILES_LOCK:
        write_durably(page, as_page(packing_list, slips.sheets))
    return PackingResult(packing_list, page, [*notes, slips.warning] if slips.warning else notes)


@contextlib.contextmanager
def _open_packing_list(folder: Path, time_zone: str = "") -> Iterator[tuple[str, bool]]:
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
        is_resumed = marker.exists()
        if not is_resumed:
            write_durably(marker, new_packing_list(time_zone))
        yield marker.read_text(), is_resumed
        marker.unlink()
        sync_directory(folder)
