"""The client for the executors' epoch and decisions in the database (utils.two_phase_commit.fenced_log)."""

from collections.abc import Sequence

from order_executor.retry_policy import step_timeout_s
from utils.pb import decision_log_pb2 as pb, decision_log_pb2_grpc
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import Internal
from utils.two_phase_commit import decision_convert as convert
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.convert import watermark_from_proto
from utils.two_phase_commit.decision_log import Command, DecisionLog
from utils.two_phase_commit.fenced_log import Epoch


class FencedLogClient:
    """Every method is idempotent and may raise ServiceError."""

    def __init__(self, database: ClusterChannel) -> None:
        self._stub = decision_log_pb2_grpc.DecisionLogServiceStub(database)

    async def epoch(self) -> Epoch:
        response = await self._stub.GetEpoch(pb.GetEpochRequest(), timeout=step_timeout_s())
        return convert.epoch_from_proto(response.epoch)

    async def raise_epoch(self, expected_number: int, node_id: str, incarnation: str) -> Epoch:
        """Tries to raise the epoch, and returns the epoch that is current afterwards.

        The caller holds the returned epoch if its `incarnation` matches the one passed in.
        """
        request = pb.RaiseEpochRequest(expected_number=expected_number, node_id=node_id, incarnation=incarnation)
        response = await self._stub.RaiseEpoch(request, timeout=step_timeout_s())
        return convert.epoch_from_proto(response.epoch)

    async def record(self, epoch: Epoch, commands: Sequence[Command]) -> Sequence[OrderDecision | None]:
        """Raises FailedPrecondition, without recording anything, if `epoch` is stale."""
        request = pb.RecordDecisionsRequest(
            epoch=convert.epoch_to_proto(epoch), commands=[convert.command_to_proto(command) for command in commands]
        )
        response = await self._stub.RecordDecisions(request, timeout=step_timeout_s())
        if len(response.results) != len(commands):
            raise Internal("the database did not return one result per command")
        return [
            convert.order_decision_from_proto(result.decision) if result.HasField("decision") else None
            for result in response.results
        ]

    async def read_into(self, log: DecisionLog) -> None:
        """Overwrites `log` with the database's decisions.

        The copy may be incomplete if another node raises the epoch during the read.
        """
        decisions: list[OrderDecision] = []
        while True:
            request = pb.ReadDecisionsRequest(after=len(decisions))
            response = await self._stub.ReadDecisions(request, timeout=step_timeout_s())
            decisions += [convert.order_decision_from_proto(decision) for decision in response.decisions]
            if not response.more:
                break
        finished = watermark_from_proto(response.finished, response.finished_below)
        log.replace(decisions, response.unfinished_order_ids, finished, response.forgotten_count)
