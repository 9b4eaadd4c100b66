"""The executors' gRPC services."""

import io
from collections.abc import Awaitable, Callable
from functools import partial

from order_executor.commits import list_commits
from order_executor.executor import Executor
from order_executor.ports import Election
from order_executor.stuck_orders import remedy
from utils.cluster.backup_service import Capture
from utils.pb import order_executor_pb2, story_pb2, two_phase_commit_pb2 as pb
from utils.pb.archive_pb2_grpc import ArchiveServiceStub
from utils.pb.order_executor_pb2_grpc import OrderExecutorServiceServicer
from utils.pb.story_pb2_grpc import StoryServiceServicer
from utils.pb.two_phase_commit_pb2_grpc import CoordinatorServiceServicer
from utils.pb.upgrade_pb2 import Setup
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import InvalidArgument
from utils.two_phase_commit import convert
from utils.two_phase_commit.decision_log import PublishFinished
from utils.two_phase_commit.io.recorder import record_received, record_sent
from utils.wire.convert import history_to_proto, order_id_from_proto

# The maximum number of two-phase commit attempts in one Resolve request. Participants send smaller batches.
ATTEMPTS_MAX = 1_024


class ExecutorServicer(CoordinatorServiceServicer, OrderExecutorServiceServicer, StoryServiceServicer):
    def __init__(
        self,
        election: Election,
        executor: Executor,
        archive: ArchiveServiceStub,
        *,
        setup: Setup | None = None,
        confirm_log: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        """`confirm_log` raises ServiceError if the decision log may have lost data."""
        self._confirm_log = confirm_log
        self._setup = setup
        self._archive = archive
        self._election = election
        self._executor = executor

    async def Resolve(self, request: pb.ResolveRequest, context: CallContext) -> pb.ResolveResponse:
        """Responds to a participant that voted but does not know the decision. Raises ServiceError."""
        if len(request.attempts) > ATTEMPTS_MAX:
            raise InvalidArgument(f"a request must have at most {ATTEMPTS_MAX} attempts")
        attempts = [convert.attempt_from_proto(message) for message in request.attempts]
        await self._check_log_is_complete()
        record_received(request.participant, attempts)
        resolutions = [self._executor.resolve(attempt) for attempt in attempts]
        record_sent(request.participant, resolutions)
        return pb.ResolveResponse(resolutions=map(convert.resolution_to_proto, resolutions))

    async def ListCommits(self, request: pb.ListCommitsRequest, context: CallContext) -> pb.ListCommitsResponse:
        await self._check_log_is_complete()
        return await list_commits(self._archive, self._election, convert.position_from_proto(request.after))

    async def GetExecutorStatus(
        self, request: order_executor_pb2.GetExecutorStatusRequest, context: CallContext
    ) -> order_executor_pb2.GetExecutorStatusResponse:
        """Returns this node's local view, which may be stale on a follower."""
        status = self._election.status
        leading = self._executor.leading
        return order_executor_pb2.GetExecutorStatusResponse(
            node_id=status.node_id,
            is_leader=status.ready,
            epoch=status.epoch,
            leader_id=status.leader_id or "",
            orders_in_flight=self._executor.orders_in_flight,
            orders_finished=self._election.decisions.finished_count,
            problems=leading.failing.report(partial(remedy, leading)) if leading is not None else (),
            setup=self._setup,
        )

    async def GetStory(self, request: story_pb2.GetStoryRequest, context: CallContext) -> story_pb2.GetStoryResponse:
        """Returns the executors' events for a decided or in-flight order. Raises InvalidArgument or NotLeader."""
        order_id = order_id_from_proto(request.order_id)
        self._check_leads()
        if (decision := self._election.decisions.decision(order_id)) is not None:
            return story_pb2.GetStoryResponse(events=history_to_proto(decision.history))
        leading = self._executor.leading
        if leading is None or (order := leading.order(order_id)) is None:
            return story_pb2.GetStoryResponse()
        attempt = order.coordinator.attempt
        # An order that is set aside spends most of its time between two attempts.
        under_way = None if leading.has_abandoned(attempt) else convert.attempt_to_proto(attempt)
        return story_pb2.GetStoryResponse(events=history_to_proto(order.clock.history), under_way=under_way)

    async def capture(self) -> Capture:
        """Captures the decision log for BackupService, with any kind of election. Raises NotLeader or Unavailable."""
        epoch = self._election.status.epoch
        # Only the epoch's leader can record this no-op, and it then has every decision that a participant has seen.
        await self._election.record([PublishFinished(0)], epoch=epoch)
        data = self._election.decisions.snapshot()
        # Nothing refers to the indexes of the decision log, so a restored log can begin anywhere.
        return Capture(lambda: io.BytesIO(data), index=1, term=epoch)

    async def _check_log_is_complete(self) -> None:
        """A participant takes a missing decision for an abort, so a log that has lost data must not respond."""
        if self._confirm_log is not None:
            await self._confirm_log()
        self._check_leads()

    def _check_leads(self) -> None:
        """Raises NotLeader unless this node is the leader and has caught up on all decisions."""
        if not self._election.status.ready:
            raise self._election.status.not_leader()
