"""Keeps an order's timeline: an item for each applied change, followed by items for what it did to the order's money.

The checkout stores no timeline. Until an order is first changed, its timeline is reconstructed from its fields. These
functions are part of the queue's state machine, so their results must never change.
"""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from bookstore.shop.rules.accounts.ledger import entries_of
from bookstore.shop.rules.record.bill import REVIEW, Bill, BillRefund
from bookstore.shop.rules.record.entries import Entry, EntryKind
from bookstore.shop.rules.record.shop_record import ShopRecord, TimelineItem as Item, WholeRefund
from utils.domain.order_result import OrderState

# This limit bounds a record's size. The oldest items are dropped, but the ledger keeps all its entries.
ITEMS_MAX: Final = 250
_NO_ORDER: Final = ShopRecord("", OrderState.PENDING, 0, b"")


def timeline_of(record: ShopRecord) -> tuple[Item, ...]:
    if record.timeline:
        return record.timeline
    timed_items = []
    latest_ms = record.accepted_at_ms
    for item in _implied(record):
        # An item without a time is sorted after the items that usually precede it.
        latest_ms = max(latest_ms, item.at_ms)
        timed_items.append((item.at_ms or latest_ms, item))
    timed_items.sort(key=lambda pair: pair[0])
    return tuple(item for _, item in timed_items)


def with_item(before: ShopRecord, after: ShopRecord, item: Item) -> ShopRecord:
    """Appends the item of a change, and those of its effects, to the timeline of `after`.

    `after` must already have the earlier items, and the ledger entries that the change caused.
    """
    items = [*after.timeline, item]
    for effect in _effects(before, after):
        author = effect.author or item.author
        items.append(replace(effect, at_ms=item.at_ms, author=author))
    if len(items) > ITEMS_MAX:
        newest = items[-(ITEMS_MAX - 1) :]
        items = [Item("omitted"), *newest]
    return replace(after, timeline=tuple(items))


def _implied(record: ShopRecord) -> Iterator[Item]:
    """Reconstructs the items from the record's fields, in the order in which they usually happen."""
    # A withdrawal has the same time as the cancellation that it causes, so it must come first.
    yield from _withdrawal_items(record)
    effects = _effects(_NO_ORDER, record)
    yield from (item for item in effects if item.kind == "review_closed")
    yield from (item for item in effects if item.kind != "review_closed")
    if record.refund and record.refund.refund_code and not record.bill:
        # A simulated payment has at most one refund entry.
        refunded_at_ms = sum(entry.at_ms for entry in entries_of(record) if entry.kind is EntryKind.REFUND)
        yield Item("finish_refund", at_ms=refunded_at_ms)
    yield from _fulfilment_items(record)
    if record.is_erased:
        yield Item("erase")


def _withdrawal_items(record: ShopRecord) -> Iterator[Item]:
    for withdrawal in record.withdrawals:
        kind = "withdraw" if withdrawal.is_verified else "unverified"
        yield Item(kind, at_ms=withdrawal.at_ms)
    # Withdrawals that were closed together share one item.
    operators = {one.closed_at_ms: one.closed_by for one in record.withdrawals if one.closed_at_ms}
    for at_ms, operator in operators.items():
        yield Item("close_withdrawals", at_ms=at_ms, author=operator)


def _fulfilment_items(record: ShopRecord) -> Iterator[Item]:
    ready = record.ready
    if ready:
        yield Item("pack", at_ms=ready.at_ms, author=ready.operator, subject=ready.packing_list)
    sent = record.sent
    if sent is None or not record.is_sent:
        return
    is_counter_sale = record.order and record.order.terms and record.order.terms.tender
    if sent.is_collected and is_counter_sale:
        return
    kind = "collect" if sent.is_collected else "ship"
    yield Item(kind, at_ms=sent.sent_at_ms, author=sent.operator, subject=sent.packing_list)


def _effects(before: ShopRecord, after: ShopRecord) -> list[Item]:
    """Returns the items for what a change did to the order's money. Each cause comes before its effects."""
    bill = after.bill
    if bill is None:
        return _simulated_refund_items(before, after)
    old_bill = before.bill or Bill()
    new_entries = _entries_added(before, after)

    payments = _payment_items(new_entries, bill)
    closing = _closing_items(old_bill, bill)
    requests = _request_items(old_bill, bill)
    refunds = _refund_items(new_entries)
    notices = _notice_items(old_bill, bill, can_hold=not (bill.closing or before.is_sent))

    # Earlier versions stored no time for a closing. A refund requested after the payment shows that it came later.
    was_paid_first = any(refund.requested_at_ms > bill.received_at_ms for refund in bill.refunds)
    causes = payments + closing if was_paid_first else closing + payments
    return causes + requests + refunds + notices


def _simulated_refund_items(before: ShopRecord, after: ShopRecord) -> list[Item]:
    if after.order and after.refund and not before.refund:
        return [_request_item(after.refund, after.order.amount_cents)]
    return []


def _entries_added(before: ShopRecord, after: ShopRecord) -> dict[int, Entry]:
    """Returns the new ledger entries by their numbers, which start at 1."""
    entries = entries_of(after)
    old_count = len(entries_of(before))
    return dict(enumerate(entries[old_count:], start=old_count + 1))


def _payment_items(entries: dict[int, Entry], bill: Bill) -> list[Item]:
    """Returns the items for payments and their corrections, such as write-offs and chargebacks."""
    refund_ids = {refund.refund_id for refund in bill.refunds}
    items = []
    for number, entry in entries.items():
        repeats_payment = entry.kind is EntryKind.SALE
        # The bill drops a refund request that is reversed. Its cancellation then needs an item after all.
        repeats_request = entry.kind is EntryKind.CANCELLATION and entry.reference in refund_ids
        if not (repeats_payment or repeats_request or entry.kind is EntryKind.REFUND):
            items.append(_entry_item(number, entry))
    return items


def _closing_items(old_bill: Bill, bill: Bill) -> list[Item]:
    if not bill.closing or bill.closing is old_bill.closing:
        return []
    return [Item("closing", at_ms=bill.closed_at_ms, author=bill.closed_by, subject=bill.closing.value)]


def _request_items(old_bill: Bill, bill: Bill) -> list[Item]:
    old_ids = {refund.refund_id for refund in old_bill.refunds}
    new_refunds = [refund for refund in bill.refunds if refund.refund_id not in old_ids]
    return [_request_item(refund, refund.amount_cents, refund.refund_id) for refund in new_refunds]


def _refund_items(entries: dict[int, Entry]) -> list[Item]:
    return [_entry_item(number, entry) for number, entry in entries.items() if entry.kind is EntryKind.REFUND]


def _notice_items(old_bill: Bill, bill: Bill, *, can_hold: bool) -> list[Item]:
    """Returns an item for each notice that was added or released. `can_hold` says whether they hold the order."""
    added_kind = "hold" if can_hold else "notice"
    released_kind = "hold_released" if can_hold else "notice_closed"
    items = []
    for index, notice in enumerate(bill.notices):
        is_new = index >= len(old_bill.notices)
        if is_new and notice.key != REVIEW:
            items.append(Item(added_kind, subject=str(index)))
        was_released = not is_new and old_bill.notices[index].released
        if notice.released and not was_released:
            items.append(Item("review_closed" if notice.key == REVIEW else released_kind))
    return items


def _entry_item(number: int, entry: Entry) -> Item:
    return Item("entry", at_ms=entry.at_ms, subject=str(number))


def _request_item(refund: WholeRefund | BillRefund, amount_cents: int, refund_id: str = "") -> Item:
    return Item(
        "refund_request",
        at_ms=refund.requested_at_ms,
        author=refund.operator,
        subject=refund_id,
        amount_cents=amount_cents,
        texts=(refund.reason,) if refund.reason else (),
    )
