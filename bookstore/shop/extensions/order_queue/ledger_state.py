"""The part of the queue's state that dates entries and numbers their documents.

One log entry changes an order, appends its entries and takes their numbers. So no fault can skip or repeat a number.
"""

import msgspec
from msgspec.structs import replace

from bookstore.shop.rules.accounts.ledger import Posting, entries_of, has_document, is_simulated, posted
from bookstore.shop.rules.record.entries import Entry, document_number
from bookstore.shop.rules.record.shop_record import ShopRecord


class LedgerState(msgspec.Struct):
    # No entries are stored before a command that opens the ledger. Until then, nodes of earlier
    # versions may apply the same log, and must reach the same state.
    is_open: bool = False
    # A report has covered the time before this, so no new entry is dated earlier, whatever a leader's clock says.
    closed_before_ms: int = 0
    # A restore begins a new series, because the backup does not know the last numbers.
    series: str = ""
    # The last number with each prefix.
    issued: dict[str, int] = {}

    def copy(self) -> "LedgerState":
        return replace(self, issued=self.issued.copy())

    def with_entries(self, before: ShopRecord, after: ShopRecord, posting: Posting, operator: str) -> ShopRecord:
        """Returns `after` with the entries about its change. The caller must store the result."""
        if not self.is_open:
            return after
        earlier = entries_of(before)
        # A leader of an earlier version sends no time.
        posting = replace(posting, at_ms=max(posting.at_ms or after.accepted_at_ms, self.closed_before_ms))
        if before.bill and after.bill and after.bill.closing not in (None, before.bill.closing):
            closed = replace(after.bill, closed_at_ms=posting.at_ms, closed_by=operator)
            after = replace(after, bill=closed)
        added = posted(after, earlier, posting)[len(earlier) :]
        return replace(after, entries=(*earlier, *(self._numbered(after, entry, posting) for entry in added)))

    def _numbered(self, record: ShopRecord, entry: Entry, posting: Posting) -> Entry:
        if not has_document(record, entry, posting):
            return entry
        parts = ("TEST" if is_simulated(record) else "", "CN" if entry.is_credit else "INV", self.series)
        prefix = "-".join(filter(None, parts))
        self.issued[prefix] = self.issued.get(prefix, 0) + 1
        return replace(entry, document=document_number(prefix, self.issued[prefix]))
