"""Tracks which pending orders the executors' leader has claimed.

Claims exist only on the queue's leader, and are not replicated. A new leader rebuilds them from the next poll.

- Only the executor with the highest epoch holds claims. A poll with a lower epoch is refused.
- Each poll lists the orders that its executor holds, and this list replaces all earlier claims, including those from an
  earlier epoch. The orders returned in the poll's response are then claimed too. If the response is lost, the next poll
  does not list those orders, so their claims are released.
- Only the latest poll receives orders. An earlier poll that is still waiting returns an empty response.
- A delayed duplicate of an earlier poll also counts as the latest poll, and can release the claims on orders that the
  executor holds. Such a duplicate is harmless: nobody reads its response, the waiting poll returns immediately, and the
  next poll restores the claims.
"""

from collections.abc import Collection, Iterable

from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.rpc.errors import FailedPrecondition

log = get_logger()


class Claims:
    """The orders that the executors' leader holds, and the one poll that may receive more."""

    def __init__(self) -> None:
        self.epoch = 0
        # How often the epoch was forgotten.
        self.resets = 0
        self.executor_id = ""
        # The ids of the claimed orders. Some of these orders may already be completed.
        self.held: set[str] = set()
        self.latest_poll = 0
        self._confirmed_poll = 0

    def begin(self, executor_id: str, epoch: int, held: Collection[str]) -> int:
        """Registers a poll as the latest one, and returns its number.

        Raises FailedPrecondition if `epoch` is stale, or if another executor has polled with the same epoch.
        """
        if epoch < self.epoch:
            raise FailedPrecondition(
                f"epoch {epoch} is stale: the queue has seen epoch {self.epoch}", highest_epoch=str(self.epoch)
            )
        if epoch > self.epoch:
            log.info("an executor leads a new epoch", epoch=epoch, executor_id=executor_id, orders_held=len(held))
        elif executor_id != self.executor_id:
            count("order_queue.alarms")
            log.error("alarm: two executors share an epoch", epoch=epoch, executor_ids=[executor_id, self.executor_id])
            raise FailedPrecondition(f"{executor_id} polls in epoch {epoch}, which {self.executor_id} leads")
        self.epoch = epoch
        self.executor_id = executor_id
        self.held = set(held)
        self.latest_poll += 1
        return self.latest_poll

    def forget_epoch(self) -> None:
        """Accepts any epoch again. Executors that have lost their log begin again with a low one."""
        self.epoch = 0
        self.resets += 1

    def confirm(self, poll: int) -> None:
        """Records that a majority has accepted this node as its leader since the poll arrived."""
        self._confirmed_poll = max(self._confirmed_poll, poll)

    def is_confirmed(self, poll: int) -> bool:
        return poll == self._confirmed_poll

    def is_latest(self, poll: int) -> bool:
        return poll == self.latest_poll

    def hand_out(self, poll: int, order_ids: Iterable[str]) -> None:
        """Marks orders as claimed by the executor that will receive them in the current poll's response."""
        assert self.is_latest(poll), "only the latest poll hands out"
        self.held.update(order_ids)

    def release_all(self) -> None:
        """Releases all claims and invalidates waiting polls.

        Call this method when the node is not the queue's leader.
        """
        self.held = set()
        self.latest_poll += 1
