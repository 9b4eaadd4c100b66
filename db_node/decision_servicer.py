"""DecisionLogService: stores the epoch and the commit decisions of executors that elect their leader by Bully."""

from typing import Any

from db_node.database_machine import Command, DatabaseMachine, RaiseEpoch, RecordDecisions, encode
from utils.pb import decision_log_pb2 as pb, decision_log_pb2_grpc
from utils.raft.consensus import Consensus
from utils.raft.io.service_errors import raft_errors
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition, InvalidArgument
from utils.two_phase_commit import decision_convert as convert
from utils.two_phase_commit.convert import finished_fields
from utils.two_phase_commit.fenced_log import Epoch

COMMANDS_MAX = 1_024
PAGE = 1_000


class DecisionLogServicer(decision_log_pb2_grpc.DecisionLogServiceServicer):
    """Every method raises NotLeader on a replica, and Unavailable if a command's outcome is unknown."""

    def __init__(self, node: Consensus, machine: DatabaseMachine) -> None:
        self._node = node
        self._machine = machine

    async def GetEpoch(self, request: pb.GetEpochRequest, context: CallContext) -> pb.GetEpochResponse:
        await self._confirm(context)
        return pb.GetEpochResponse(epoch=convert.epoch_to_proto(self._machine.executors.epoch))

    async def RaiseEpoch(self, request: pb.RaiseEpochRequest, context: CallContext) -> pb.RaiseEpochResponse:
        convert.check_holder(request)
        command = RaiseEpoch(request.expected_number, request.node_id, request.incarnation)
        return pb.RaiseEpochResponse(epoch=convert.epoch_to_proto(await self._propose(command, context)))

    async def RecordDecisions(
        self, request: pb.RecordDecisionsRequest, context: CallContext
    ) -> pb.RecordDecisionsResponse:
        convert.check_holder(request.epoch)
        if not 1 <= len(request.commands) <= COMMANDS_MAX:
            raise InvalidArgument(f"a call holds from 1 to {COMMANDS_MAX} commands, not {len(request.commands)}")
        epoch = convert.epoch_from_proto(request.epoch)
        commands = tuple(convert.command_from_proto(command) for command in request.commands)
        recorded = await self._propose(RecordDecisions(epoch, commands), context)
        if isinstance(recorded, Epoch):
            raise FailedPrecondition(
                f"epoch {epoch.number} of {epoch.node_id} is over: {recorded.node_id} leads epoch {recorded.number}",
                reason="epoch_over",
                epoch=str(recorded.number),
            )
        response = pb.RecordDecisionsResponse()
        for decision in recorded:
            response.results.add(decision=convert.order_decision_to_proto(decision) if decision else None)
        return response

    async def ReadDecisions(self, request: pb.ReadDecisionsRequest, context: CallContext) -> pb.ReadDecisionsResponse:
        await self._confirm(context)
        decisions = self._machine.executors.decisions
        page = decisions.page(request.after, PAGE)
        response = pb.ReadDecisionsResponse(decisions=[convert.order_decision_to_proto(decision) for decision in page])
        if request.after + len(page) < decisions.retained_count:
            response.more = True
        else:
            response.unfinished_order_ids.extend(decision.order_id for decision in decisions.unfinished())
            response.MergeFrom(pb.ReadDecisionsResponse(**finished_fields(decisions.finished)))
            response.forgotten_count = decisions.evicted_count
        return response

    async def _propose(self, command: Command, context: CallContext) -> Any:
        with raft_errors():
            return await self._node.propose(encode(command), timeout_s=context.time_remaining())

    async def _confirm(self, context: CallContext) -> None:
        with raft_errors():
            await self._node.read_barrier(timeout_s=context.time_remaining())
