"""Which orders a list includes. The queue's record_search.py has the same conditions in SQL."""

import msgspec

from bookstore.shop.rules.accounts.ledger import entries_of
from bookstore.shop.rules.orders.copies import committed_copies
from bookstore.shop.rules.orders.order_lists import LISTS, documents_of
from bookstore.shop.rules.orders.order_status import is_due_before, status_of
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.domain import spelling
from utils.domain.lab_orders import is_lab_order
from utils.domain.order_record import AnyOrder


class RecordFilter(msgspec.Struct, frozen=True):
    """Matches orders whose position is above `after`. The other fields, if set, narrow the match further.

    ListOrdersRequest in utils/pb/fulfilment.proto explains the fields.
    """

    after: int = 0
    packing_list: str = ""
    bill_states: list[str] = []
    # See `ShopMachine.test_below`.
    test_below: int = 0
    newest_first: bool = False
    before: int = 0
    status: str = ""
    placed_from_ms: int = 0
    placed_before_ms: int = 0
    # Normalized with `spelling.key`.
    title_part: str = ""
    id_prefix: str = ""
    customer_hash: str = ""
    or_with_address: bool = False
    due_before_ms: int = 0
    from_lab: bool | None = None
    book_key: str = ""
    has_committed_copies: bool = False
    entries_from_ms: int = 0
    entries_before_ms: int = 0
    lists: tuple[str, ...] = ()
    document: str = ""

    @property
    def may_include_pending(self) -> bool:
        """False if the filter asks for something that only a completed order has."""
        needs_bill = self.bill_states or self.due_before_ms
        needs_entry = self.document or self.entries_before_ms
        needs_copies = self.packing_list or self.has_committed_copies
        return self.status in ("", "pending") and not (self.lists or needs_bill or needs_entry or needs_copies)

    def rank(self, record: AnyOrder) -> int:
        """The key by which the list is sorted."""
        return -record.position if self.newest_first else record.position

    def includes(self, record: ShopRecord) -> bool:
        bill, placed_ms = record.bill, record.accepted_at_ms
        period_ms = range(self.entries_from_ms, self.entries_before_ms)
        return (
            (not self.after or record.position > self.after)
            and (not self.before or record.position < self.before)
            and self.from_lab in (None, is_lab_order(record.order))
            and all(LISTS[name](record) for name in self.lists)
            and (not self.document or self.document in documents_of(record))
            and (
                not self.packing_list
                or self.packing_list in (record.packing_list, record.ready and record.ready.packing_list)
            )
            and (not self.bill_states or (bill is not None and bill.state in self.bill_states))
            and (not self.status or status_of(record) == self.status)
            and placed_ms >= self.placed_from_ms
            and (not self.placed_before_ms or 0 < placed_ms < self.placed_before_ms)
            and (not self.title_part or self.title_part in titles_of(record))
            and record.order_id.startswith(self.id_prefix)
            and (self.customer_hash in ("", record.customer_hash) or (self.or_with_address and record.delivery != b""))
            and (not self.due_before_ms or is_due_before(record, self.due_before_ms))
            and (not self.book_key or any(item.book_key == self.book_key for item in record.items))
            and (not self.has_committed_copies or self._has_committed_copies(record))
            and (not self.entries_before_ms or any(entry.at_ms in period_ms for entry in entries_of(record)))
        )

    def _has_committed_copies(self, record: ShopRecord) -> bool:
        copies = committed_copies(record)
        return self.book_key in copies if self.book_key else bool(copies)


def titles_of(record: ShopRecord) -> str:
    """The normalized titles, separated by spaces. A normalized search has no space, so it never spans two titles."""
    return " ".join(spelling.key(item.display_title) for item in record.items)
