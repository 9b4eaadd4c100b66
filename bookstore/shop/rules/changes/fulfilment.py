"""Changes to where an order's books are: packed for collection, shipped, collected or returned."""

from msgspec.structs import replace

from bookstore.shop.rules.billing import bill_events
from bookstore.shop.rules.changes.change import CallerRole, Cause, Change, require_text
from bookstore.shop.rules.changes.money import with_event
from bookstore.shop.rules.old_formats.disputes import for_handover
from bookstore.shop.rules.record.order_states import UNSENT, ChangeRefusedError, FulfilmentState, Transition
from bookstore.shop.rules.record.shop_record import ReadyMark, SentMark, ShopRecord, TimelineItem
from utils.domain.delivery import TRACKING_URL_LENGTH_MAX, is_tracking
from utils.domain.lab_orders import is_lab_order
from utils.domain.personal import Personal, is_sealed


class Ship(Change, frozen=True, tag="ship"):
    """Marks a sold order as shipped or collected. For an order that is marked already, it only replaces the link."""

    by, since = CallerRole.OWNER, 14

    packing_list: str
    tracking_url: Personal[str] = ""
    is_collected: bool = False

    def validate(self) -> None:
        require_text("packing_list", self.packing_list)
        if self.tracking_url and not (is_sealed(self.tracking_url) or is_tracking(self.tracking_url)):
            link = f"an http or https address of at most {TRACKING_URL_LENGTH_MAX} characters"
            raise ValueError(f"tracking_url must be {link}, or a tracking number")

    def check(self, record: ShopRecord) -> None:
        if is_lab_order(record.order):
            raise ChangeRefusedError("it need not be sent (a test order)")
        if record.lacks_money:
            raise _refused("it need not be sent", record)

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        if record.sent is None or not record.is_sent:
            if not for_handover(record, cause.format).allows(Transition.HAND_OVER):
                raise _refused("it need not be sent", record)
            sent = SentMark(cause.operator, self.packing_list, cause.at_ms, cause.index)
            return replace(record, sent=replace(sent, tracking_url=self.tracking_url, is_collected=self.is_collected))
        if self.tracking_url in ("", record.sent.tracking_url):
            return record
        if record.is_erased:
            raise ChangeRefusedError("its customer's data was erased, so it takes no tracking link")
        return replace(record, sent=replace(record.sent, tracking_url=self.tracking_url, sent_index=cause.index))

    def item(self, before: ShopRecord) -> TimelineItem:
        kind = "track" if before.is_sent else "collect" if self.is_collected else "ship"
        return TimelineItem(kind, subject=self.packing_list)


class Unship(Change, frozen=True, tag="unship"):
    by, since = CallerRole.OWNER, 14

    # If set, the mark is removed only if the order was shipped with this packing list.
    packing_list: str = ""

    def validate(self) -> None:
        if self.packing_list:
            require_text("packing_list", self.packing_list)

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        is_undone = record.fulfilment in UNSENT and record.delivery != b""
        if not (is_undone or record.allows(Transition.UNDO_HAND_OVER)):
            raise ChangeRefusedError("it cannot be sent again: it was refunded or cancelled, or its address is erased")
        if record.sent is None or is_undone or self.packing_list not in ("", record.sent.packing_list):
            return record
        return replace(record, sent=replace(record.sent, sent_index=cause.index, taken_back=True))

    def item(self, before: ShopRecord) -> TimelineItem:
        return TimelineItem("uncollect" if before.fulfilment is FulfilmentState.COLLECTED else "unship")


class Pack(Change, frozen=True, tag="pack"):
    """Marks an order as ready for collection, even if it is paid only when it is collected."""

    by, since = CallerRole.OWNER, 14

    packing_list: str

    def validate(self) -> None:
        require_text("packing_list", self.packing_list)

    def check(self, record: ShopRecord) -> None:
        if record.lacks_money:
            raise _refused("it need not be packed", record)

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        if record.ready:
            return record
        if not for_handover(record, cause.format).allows(Transition.MARK_READY):
            raise _refused("it need not be packed", record)
        return replace(record, ready=ReadyMark(cause.operator, self.packing_list, cause.at_ms))

    def item(self, before: ShopRecord) -> TimelineItem:
        return TimelineItem("pack", subject=self.packing_list)


class Unpack(Change, frozen=True, tag="unpack"):
    by, since = CallerRole.OWNER, 14

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        if record.ready and record.is_sent:
            raise ChangeRefusedError("it has already been collected")
        return replace(record, ready=None)


class ReturnUnpaid(Change, frozen=True, tag="return_unpaid"):
    """Cancels an order whose payment was reversed and whose books have come back. The shipment stays on record."""

    by, since, is_always_accepted = CallerRole.OWNER, 14, True

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        if record.fulfilment is FulfilmentState.RETURNED:
            return record
        if not record.allows(Transition.RETURN_UNPAID):
            raise _refused("it is not an unpaid order whose books have left the shop", record)
        return replace(with_event(replace(record, sent=None), bill_events.Cancel(), cause), sent=record.sent)


def _refused(refusal: str, record: ShopRecord) -> ChangeRefusedError:
    if record.fulfilment is FulfilmentState.HELD:
        state = f"held by a {record.holds[0].reason}"
    elif record.bill is not None:
        state = f"bill {record.bill.state}"
    else:
        state = "refunded" if record.refund else "a test order" if record.is_test else record.state
    return ChangeRefusedError(f"{refusal} ({state})")
