"""Restocks that the database skipped, because it had lost the sale (docs/operate/runbook.md).

The bill still counts as restocked, or it could never close. A notice records that the stock did not change.
`refund_id` is empty for the copies of a cancelled order.
"""

from typing import Final

from bookstore.shop.rules.billing.bill_events import Noticed
from bookstore.shop.rules.record.bill import Bill

NOT_RESTOCKED: Final = (
    "The copies were not restocked, because the database has lost their sale. Count these books again."
)


def skipped_restock(refund_id: str = "") -> Noticed:
    return Noticed(f"not restocked {refund_id}".strip(), NOT_RESTOCKED)


def is_restock_skipped(bill: Bill, refund_id: str = "") -> bool:
    key = skipped_restock(refund_id).key
    return any(notice.key == key for notice in bill.notices)
