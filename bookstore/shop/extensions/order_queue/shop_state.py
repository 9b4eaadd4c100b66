"""What the shop adds to the queue's snapshots (order_queue/snapshot_format.py)."""

from collections.abc import Sequence

from bookstore.shop.extensions.order_queue.ledger_state import LedgerState
from bookstore.shop.rules.old_formats.versions import LAST_FORMAT
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue import snapshot_format
from order_queue.snapshot_format import QueueState
from utils.storage.formats import Format


# The stored bytes have the shop's fields between those of the checkout. msgspec puts keyword-only fields last, so
# these two classes keep that order. The defaults are for the snapshots of earlier releases.
class _WithShopFields(QueueState, frozen=True, forbid_unknown_fields=False):
    pending: Sequence[ShopRecord]
    forgotten: bytes = b""
    format: int = LAST_FORMAT
    skipped: int = 0
    # See the attributes of ShopMachine.
    test_below: int = 0
    events_read_to_ms: int = 0
    ledger: LedgerState | None = None


class ShopState(_WithShopFields, frozen=True, kw_only=True):
    """The replicated state of a queue with the shop."""

    format: int = LAST_FORMAT
    skipped: int = 0

    @property
    def is_without_shop(self) -> bool:
        """Whether a checkout alone wrote the snapshot. Each of the shop's snapshots with a `format` has a ledger."""
        return self.ledger is None and self.format != LAST_FORMAT


SNAPSHOT: Format[ShopState] = Format(snapshot_format.SNAPSHOT.what, ShopState, version=snapshot_format.SNAPSHOT.version)
