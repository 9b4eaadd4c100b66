"""The queue's state machine needs nothing from the shop but a place for completed orders."""

from order_queue.queue_commands import Completed, Registered
from order_queue.queue_core import QueueCore
from tests.support.order_queue.words import approved, complete, enqueue, order_id, rejection
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState


class Dictionary(dict):
    """The smallest `CompletedOrders`."""

    record_type = OrderRecord
    completed_record = dict.get

    def is_evicted(self, order_id):
        return False

    def refusal(self, command):
        return None

    def on_pending(self, record):
        pass

    def on_rejected(self, record):
        self[record.order_id] = record

    def on_completed(self, pending, completed, command):
        return self.setdefault(completed.order_id, completed)


def test_orders_are_enqueued_rejected_ranked_and_completed_without_the_shop():
    queue = QueueCore(shop := Dictionary())
    for index, command in enumerate((enqueue(1, 1), enqueue(2, 5), rejection(3), enqueue(4, 5)), 1):
        queue.apply(index, command)
    assert [record.order_id for record in queue.first_pending(9)] == [order_id(2), order_id(4), order_id(1)]

    assert queue.apply(5, complete(approved(2))) == Completed((shop[order_id(2)],), ())
    assert queue.apply(6, enqueue(2, 5)) == Registered(shop[order_id(2)], is_new=False)
    states = {key: record.state for key, record in shop.items()}
    assert states == {order_id(2): OrderState.APPROVED, order_id(3): OrderState.REJECTED}

    restored = QueueCore(shop)
    restored.restore(queue.snapshot())
    assert [record.order_id for record in restored.first_pending(9)] == [order_id(4), order_id(1)]
