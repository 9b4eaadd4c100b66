"""The shop's topics for order_queue/wakeups.py, and the topics that each command wakes."""

from collections.abc import Iterator
from typing import Final

from bookstore.shop.extensions.order_queue.commands import Changed
from bookstore.shop.rules.record.shop_record import ShopRecord, as_shop_record
from order_queue.machine import QueueMachine
from order_queue.queue_commands import Completed
from order_queue.wakeups import UNRECORDED, completion_of, topics_of

# Wakes a waiting PollRefunds call when a refund may have been requested.
REFUNDS: Final = "refunds"
# These wake a waiting PollBills or PollMail call.
BILLS: Final = "bills"
MAIL: Final = "mail"
# Wakes the task that creates the live marker, and stay_live.py.
LIVE: Final = "live"


def shop_topics_of(machine: QueueMachine, result: object) -> list[str]:
    match result:
        case Completed(records):
            return [*topics_of(result), *(topic for record in records for topic in _work_in(as_shop_record(record)))]
        case Changed(record, is_new=True):
            return [completion_of(record.order_id), *_work_in(record), REFUNDS, UNRECORDED]
        case None if machine.is_live:
            return [LIVE]
    return topics_of(result)


def _work_in(record: ShopRecord) -> Iterator[str]:
    if record.bill is not None:
        yield BILLS
    if record.mails:
        yield MAIL
