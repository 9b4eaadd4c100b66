"""The lists that a completed order can be on. The queue's record_search.py has SQL for most of them.

Any other list is stored by name in the column `tags` whenever the order changes, so a new list needs no column, SQL or
protobuf field. If it includes orders that exist already, a migration must set their `derived_index` to NULL.
"""

from collections.abc import Callable, Mapping
from typing import Final

from bookstore.shop.rules.changes.personal_data import has_texts
from bookstore.shop.rules.orders.order_status import has_waiting_mail, needs_attention, needs_review
from bookstore.shop.rules.record.order_states import Transition
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.domain.lab_orders import is_lab_order

# An erased order can gain personal data again, for example with a withdrawal.
TO_ERASE_AGAIN: Final = "to-erase-again"

LISTS: Final[Mapping[str, Callable[[ShopRecord], bool]]] = {
    "to-pack": lambda record: record.allows(Transition.MARK_READY) and not is_lab_order(record.order),
    "ready": lambda record: record.is_ready,
    "to-send": lambda record: record.allows(Transition.HAND_OVER) and not is_lab_order(record.order),
    "sent": lambda record: record.is_sent,
    "review": needs_review,
    "withdrawn": lambda record: bool(record.open_withdrawals),
    "attention": needs_attention,
    "mail-waiting": has_waiting_mail,
    TO_ERASE_AGAIN: lambda record: record.is_erased and has_texts(record),
}


def documents_of(record: ShopRecord) -> list[str]:
    return [entry.document for entry in record.entries if entry.document]
