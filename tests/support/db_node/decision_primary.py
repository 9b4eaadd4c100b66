"""The decision log's servicer on a fake consensus engine."""

from db_node.decision_servicer import DecisionLogServicer
from tests.support.db_node.primary import Context
from tests.support.db_node.words import Database
from tests.support.fake_consensus import FakeConsensus
from utils.pb import decision_log_pb2 as pb
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_convert import command_to_proto, order_decision_from_proto
from utils.two_phase_commit.decision_log import Command


class Primary(DecisionLogServicer):
    def __init__(self) -> None:
        self.db = Database()
        self.consensus = FakeConsensus(self.db)
        super().__init__(self.consensus, self.db)

    async def raise_epoch(self, expected: int, node_id: str = "a", incarnation: str = "a1") -> pb.Epoch:
        request = pb.RaiseEpochRequest(expected_number=expected, node_id=node_id, incarnation=incarnation)
        return (await self.RaiseEpoch(request, Context())).epoch

    async def record(self, epoch: pb.Epoch, *commands: Command) -> list[OrderDecision | None]:
        request = pb.RecordDecisionsRequest(epoch=epoch, commands=[command_to_proto(command) for command in commands])
        response = await self.RecordDecisions(request, Context())
        return [
            order_decision_from_proto(result.decision) if result.HasField("decision") else None
            for result in response.results
        ]

    async def page(self, after: int) -> tuple[list[OrderDecision], bool, list[str]]:
        response = await self.ReadDecisions(pb.ReadDecisionsRequest(after=after), Context())
        decisions = [order_decision_from_proto(decision) for decision in response.decisions]
        return decisions, response.more, list(response.unfinished_order_ids)
