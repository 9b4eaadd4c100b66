"""Runs a LeaderEpoch whenever this node is the leader of the executors."""

from collections.abc import Awaitable, Callable

from order_executor.leader_epoch import LeaderEpoch
from order_executor.ports import Election
from utils.observe.logging import get_logger
from utils.runtime.tasks import background
from utils.two_phase_commit.decision_log import resolve
from utils.two_phase_commit.messages import Attempt, Resolution

log = get_logger()


async def _always() -> bool:
    return True


class Executor:
    """Follows the election, and runs one `LeaderEpoch` at a time. A follower does no work on orders."""

    def __init__(
        self,
        election: Election,
        new_epoch: Callable[[int], LeaderEpoch],
        may_lead: Callable[[], Awaitable[bool]] = _always,
    ) -> None:
        """`may_lead` is awaited after each election, and again for as long as it returns False."""
        self._may_lead = may_lead
        # This attribute is None while the node is not the leader.
        self.leading: LeaderEpoch | None = None
        self._election = election
        self._new_epoch = new_epoch
        self._epoch_ended = 0
        self._is_retiring = False

    @property
    def orders_in_flight(self) -> int:
        return 0 if self.leading is None else self.leading.orders_in_flight

    async def run(self) -> None:
        """Runs until it is cancelled. The caller must exit the process on any exception."""
        while True:
            status = self._election.status
            if not status.ready or self._is_retiring:
                await self._election.changed()
            elif status.epoch > self._epoch_ended:
                if await self._may_lead() and self._election.status.leads(status.epoch) and not self._is_retiring:
                    await self._lead(status.epoch)
                    self._epoch_ended = status.epoch
            else:
                await self._refuse(status.epoch)

    async def retire(self) -> None:
        """Prepares for shutdown: briefly drains the orders in flight, then transfers the leadership."""
        self._is_retiring = True
        if self.leading is not None:
            await self.leading.retire()

    def resolve(self, attempt: Attempt) -> Resolution:
        """Responds to a participant that is in doubt about an order.

        Call this method only while this node is the leader and is ready.
        """
        was_abandoned = self.leading is not None and self.leading.has_abandoned(attempt)
        epoch = self._election.status.epoch
        decisions = self._election.decisions
        return resolve(attempt, epoch=epoch, log=decisions, was_abandoned=was_abandoned)

    async def _lead(self, epoch: int) -> None:
        self.leading = self._new_epoch(epoch)
        try:
            # All tasks of this epoch have stopped before the next epoch starts on this node.
            async with background(self.leading.run()):
                await self._until_deposed(self.leading)
        finally:
            self.leading = None
        log.info("no longer leading", epoch=epoch, leader=self._election.status.leader_id)

    async def _refuse(self, epoch: int) -> None:
        """Gives up an epoch that this node has already stopped leading, for example while its disk hung.

        The node no longer knows which attempt numbers it used, and reusing one would break fencing.
        """
        if epoch == self._epoch_ended:
            log.info("stepping down after an interruption", epoch=epoch)
            await self._election.step_down()
        if self._election.status.leads(epoch):
            # Only a restart helps if no other node can take over, or if the election's store has lost its epochs.
            raise RuntimeError(f"epoch {epoch} had already ended on this node, and cannot be led again")

    async def _until_deposed(self, leading: LeaderEpoch) -> None:
        """Waits until this node stops being the leader of its epoch.

        A handover in progress does not end the wait, even though the node is not ready, because the handover may fail.
        """
        while True:
            status = self._election.status
            is_handing_over = leading.is_handing_over and status.leader_id == status.node_id
            if status.epoch != leading.epoch or not (status.ready or is_handing_over):
                return
            await self._election.changed()
