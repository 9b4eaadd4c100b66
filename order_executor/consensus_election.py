"""Leader election by the executors' own consensus cluster. The term is the epoch, and the log holds the decisions."""

import contextlib
from collections.abc import Coroutine, Sequence
from typing import Any

from order_executor.ports import LeaderStatus
from order_executor.recorder import record_decided
from order_executor.retry_policy import OPERATION_TIMEOUT_S, step_timeout_s
from utils.raft.consensus import TermConsensus
from utils.raft.io.service_errors import raft_errors
from utils.rpc.errors import InvalidArgument, ResourceExhausted, ServiceError
from utils.runtime.retries import retry
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import Command, DecisionLog, encode


class ConsensusElection:
    """Implements ports.Election. `decisions` is the state machine of `node`."""

    def __init__(self, node: TermConsensus, decisions: DecisionLog) -> None:
        self._node = node
        self.decisions = decisions

    @property
    def status(self) -> LeaderStatus:
        status = self._node.status
        return LeaderStatus(status.node_id, status.term, status.leader_id, status.leader_address, status.ready)

    def changed(self) -> Coroutine[Any, Any, None]:
        return self._node.changed()

    async def record(self, commands: Sequence[Command], *, epoch: int) -> Sequence[OrderDecision | None]:
        """Proposes the commands only if the current term equals `epoch`, so they cannot be appended in a later term."""
        try:
            with raft_errors():
                results: Sequence[OrderDecision | None] = await self._node.propose(
                    encode(commands), term=epoch, timeout_s=step_timeout_s()
                )
        except ResourceExhausted as error:
            # The batch may be too large for one entry. InvalidArgument makes the Batcher retry each command alone.
            raise InvalidArgument(error.message) from error
        record_decided(commands, results)
        return results

    async def hand_over(self) -> None:
        with raft_errors():
            await self._node.transfer_leadership(timeout_s=OPERATION_TIMEOUT_S)

    async def stand_aside(self, successor: str) -> None:
        with raft_errors():
            await self._node.transfer_leadership(successor, timeout_s=OPERATION_TIMEOUT_S)

    async def step_down(self) -> None:
        """Retries the handover, because the other nodes may be recovering from the same fault."""
        epoch = self.status.epoch

        async def hand_over_unless_deposed() -> None:
            if self.status.leads(epoch):
                await self.hand_over()

        with contextlib.suppress(ServiceError):
            await retry(hand_over_unless_deposed, on=ServiceError, within_s=OPERATION_TIMEOUT_S)
