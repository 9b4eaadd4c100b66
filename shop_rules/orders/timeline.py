"""Keeps an order's timeline: an item for each applied change, followed by items for what it did to the order's money.

The checkout stores none. An order without a stored timeline has the one that its fields imply, and its next change
stores that first. These functions are part of the queue's state machine, so their results must never change.
"""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from shop_rules.accounts.ledger import entries_of
from shop_rules.record.bill import REVIEW, Bill, BillRefund
from shop_rules.record.entries import EntryKind
from shop_rules.record.order_record import OrderRecord, OrderState, Refund, TimelineItem as Item

# This limit bounds a record's size. The oldest items are dropped, but the ledger keeps all its entries.
ITEMS_MAX: Final = 250
_NO_ORDER: Final = OrderRecord("", OrderState.PENDING, 0, b"")


def timeline_of(record: OrderRecord) -> tuple[Item, ...]:
    if record.timeline:
        return record.timeline
    timed, latest_ms = [], record.accepted_at_ms
    for item in _implied(record):
        # An item without a time follows the one that usually precedes it.
        latest_ms = max(latest_ms, item.at_ms)
        timed.append((item.at_ms or latest_ms, item))
    return tuple(item for _, item in sorted(timed, key=lambda pair: pair[0]))


def with_item(before: OrderRecord, after: OrderRecord, item: Item) -> OrderRecord:
    """Returns `after` with the item about its change. It must already have the earlier items, and the new entries."""
    effects = (replace(it, at_ms=item.at_ms, author=it.author or item.author) for it in _effects(before, after))
    items = (*after.timeline, item, *effects)
    return replace(after, timeline=items if len(items) <= ITEMS_MAX else (Item("omitted"), *items[1 - ITEMS_MAX :]))


def _implied(record: OrderRecord) -> Iterator[Item]:
    # A withdrawal comes before the cancellation that it causes, which has the same time.
    yield from (Item("withdraw" if one.is_verified else "unverified", one.at_ms) for one in record.withdrawals)
    closed = {one.closed_at_ms: one.closed_by for one in record.withdrawals if one.closed_at_ms}
    yield from (Item("close_withdrawals", at_ms, operator) for at_ms, operator in closed.items())
    yield from sorted(_effects(_NO_ORDER, record), key=lambda item: item.kind != "review_closed")
    if record.refund and record.refund.refund_code and not record.bill:
        yield Item("finish_refund", sum(it.at_ms for it in entries_of(record) if it.kind is EntryKind.REFUND))
    if ready := record.ready:
        yield Item("pack", ready.at_ms, ready.operator, ready.packing_list)
    is_counter_sale = record.order and record.order.terms and record.order.terms.tender
    if (sent := record.sent) and record.is_sent and not (sent.is_collected and is_counter_sale):
        yield Item("collect" if sent.is_collected else "ship", sent.sent_at_ms, sent.operator, sent.packing_list)
    if record.is_erased:
        yield Item("erase")


def _effects(before: OrderRecord, after: OrderRecord) -> Iterator[Item]:
    """Causes come before their effects."""
    if (bill := after.bill) is None:
        if after.order and after.refund and not before.refund:
            yield _request(after.refund, after.order.amount_cents)
        return
    old, refund_ids = before.bill or Bill(), [refund.refund_id for refund in bill.refunds]
    received, returned, closed = list[Item](), list[Item](), list[Item]()
    for number, entry in list(enumerate(entries_of(after), 1))[len(entries_of(before)) :]:
        # A sale only repeats its payment, and a cancellation its request, which the bill drops if it is reversed.
        is_requested = entry.kind is EntryKind.CANCELLATION and entry.reference in refund_ids
        if entry.kind is not EntryKind.SALE and not is_requested:
            group = returned if entry.kind is EntryKind.REFUND else received
            group.append(Item("entry", entry.at_ms, subject=str(number)))
    if bill.closing and bill.closing is not old.closing:
        closed.append(Item("closing", bill.closed_at_ms, bill.closed_by, bill.closing.value))
    # An earlier version's cancellation has no time, but it refunded the money that came before it.
    is_money_first = any(refund.requested_at_ms > bill.received_at_ms for refund in bill.refunds)
    yield from received + closed if is_money_first else closed + received
    known = {refund.refund_id for refund in old.refunds}
    yield from (_request(it, it.amount_cents, it.refund_id) for it in bill.refunds if it.refund_id not in known)
    yield from returned
    yield from _notices(old, bill, can_hold=not (bill.closing or before.is_sent))


def _request(refund: Refund | BillRefund, amount_cents: int, refund_id: str = "") -> Item:
    texts = (refund.reason,) if refund.reason else ()
    return Item("refund_request", refund.requested_at_ms, refund.operator, refund_id, amount_cents, texts)


def _notices(old: Bill, bill: Bill, *, can_hold: bool) -> Iterator[Item]:
    for index, notice in enumerate(bill.notices):
        is_new = index >= len(old.notices)
        if is_new and notice.key != REVIEW:
            yield Item("hold" if can_hold else "notice", subject=str(index))
        if notice.released and (is_new or not old.notices[index].released):
            yield Item("review_closed" if notice.key == REVIEW else "hold_released" if can_hold else "notice_closed")
