"""What an order does to a book's copies.

An approved order takes its copies from the available stock. They are committed to it until they leave the shop or
return to the stock. docs/shop/stock.md defines the terms.
"""

from collections import Counter

from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.domain.order_result import OrderState


def ordered_copies(record: ShopRecord) -> Counter[str]:
    """Like the other functions, returns copies by book key."""
    copies: Counter[str] = Counter()
    for item in record.items:
        copies[item.book_key] += item.quantity
    return copies


def taken_copies(record: ShopRecord) -> Counter[str]:
    """The copies that the order has taken from the stock, and has not returned."""
    if record.state is not OrderState.APPROVED:
        return Counter()
    return ordered_copies(record) - _restocks(record, is_done=True)


def committed_copies(record: ShopRecord) -> Counter[str]:
    """The taken copies that are in the shop: they wait for payment, for shipping, or for their return to the stock."""
    if record.state is not OrderState.APPROVED:
        return Counter()
    # Without a bill or an address, an order can never be marked as shipped. Early releases stored all orders so.
    # An erased test order has no address either, but a refund can still restock its copies.
    has_left = record.is_sent or (record.bill is None and not record.delivery and not record.is_erased)
    is_ended = record.refund is not None or record.payment.is_cancelled
    waiting = Counter[str]() if has_left or is_ended else ordered_copies(record)
    for refund in record.bill.refunds if record.bill else ():
        waiting -= Counter(refund.copies)
    return waiting + _restocks(record, is_done=False)


def changing_copies(record: ShopRecord) -> Counter[str]:
    """The copies that the database may or may not have taken or restocked yet. The record cannot tell."""
    return ordered_copies(record) if record.state is OrderState.PENDING else _restocks(record, is_done=False)


def _restocks(record: ShopRecord, *, is_done: bool) -> Counter[str]:
    """Returns the copies whose return to the stock is complete, or else those whose return is only requested."""
    if (bill := record.bill) is None:
        is_match = record.refund is not None and record.refund.restock and bool(record.refund.refund_code) == is_done
        return ordered_copies(record) if is_match else Counter()
    if bill.closing:
        return ordered_copies(record) if bill.restocked == is_done else Counter()
    matches = (refund for refund in bill.refunds if refund.restock and refund.restocked == is_done)
    return sum((Counter(refund.copies) for refund in matches), Counter())
