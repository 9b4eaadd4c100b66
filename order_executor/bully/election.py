"""Leader election by Bully, fenced by an epoch in the database.

A reign begins when the algorithm elects this node. The node first raises the epoch and then reads all decisions. The
database records a decision only if its writer holds the current epoch. So even if a partition produces two leaders,
only one of them can act.
"""

import asyncio
import secrets
from collections.abc import Coroutine, Sequence
from functools import partial
from typing import Any

from order_executor.bully.core import BullyCore, Kind, Message, Role, Timing
from order_executor.bully.fenced_log_client import FencedLogClient
from order_executor.bully.wire import BullyServicer, Messenger
from order_executor.config import ExecutorConfig
from order_executor.ports import LeaderStatus
from order_executor.recorder import record_decided
from order_executor.retry_policy import DRAIN_TIMEOUT_S, EPOCH_CHECK_S, until_answered
from utils.observe import metrics, recording
from utils.observe.logging import get_logger
from utils.pb.servicers import add_servicers
from utils.raft.io.failure import INVARIANT_BROKEN, end_process
from utils.raft.io.ticker import Ticker
from utils.rpc.errors import FailedPrecondition, ServiceError, Unavailable
from utils.rpc.server import RpcServer
from utils.runtime.delays import Delay
from utils.runtime.retries import repeat
from utils.runtime.tasks import Tasks
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import Command, DecisionLog, RecordDecision
from utils.two_phase_commit.fenced_log import Epoch

log = get_logger()

# Each follower calls the leader on every tick, which costs far more CPU time than Raft's heartbeats do.
_SLOWDOWN_MAX = 64


class BullyElection:
    """Implements order_executor.ports.Election."""

    def __init__(self, config: ExecutorConfig, fenced_log: FencedLogClient) -> None:
        self.decisions = DecisionLog()
        self._peers = config.peers
        self._fenced_log = fenced_log
        self._timing = _timing(config)
        self._core = BullyCore(config.node_id, config.peers, self._timing)
        self._servicer = BullyServicer(config.node_id, config.peers, self._receive)
        self._messenger = Messenger(config.node_id, config.peers, config.election_timeout_ms / 1_000)
        self._tick_ms = config.heartbeat_interval_ms
        self._ticker = Ticker(self._tick_ms / 1_000, self._tick, _SLOWDOWN_MAX)
        self._leader_delay = Delay("the leader of the executors responds late")
        # The leader that owes a response to a ping, and since when.
        self._pinged: tuple[str, float] | None = None
        # The epoch that this node holds. It stays None until the node has read all earlier decisions.
        self._epoch: Epoch | None = None
        self._epoch_seen = 0
        self._tasks = Tasks()
        self._reign = 0
        self._reigning: asyncio.Task[None] | None = None
        self._last: LeaderStatus | None = None
        self._change = asyncio.Event()
        metrics.watch("bookstore.cluster.leading", lambda: int(self.status.ready))
        metrics.watch("bookstore.cluster.term", lambda: self.status.epoch)

    def add_to(self, server: RpcServer) -> None:
        add_servicers(server, self._servicer)

    async def start(self) -> None:
        self._ticker.start()
        self._after_step(self._core.start())

    async def stop(self) -> None:
        """Stops without a handover. If this node is the leader, its followers detect the stop by timeout."""
        self._ticker.stop()
        self._after_step(self._core.resign())
        await self._messenger.close()
        await self._tasks.close()

    @property
    def status(self) -> LeaderStatus:
        leader_id = self._core.leader_id
        return LeaderStatus(
            self._core.node_id,
            self._epoch_seen if self._epoch is None else self._epoch.number,
            leader_id,
            self._peers[leader_id] if leader_id is not None else None,
            ready=self._epoch is not None,
        )

    def changed(self) -> Coroutine[Any, Any, object]:
        return self._change.wait()

    async def record(self, commands: Sequence[Command], *, epoch: int) -> Sequence[OrderDecision | None]:
        held = self._epoch
        if held is None or held.number != epoch:
            raise self.status.not_leader()
        try:
            recorded = await self._fenced_log.record(held, commands)
        except FailedPrecondition as error:
            self._fenced(held, error.message)
            raise self.status.not_leader() from error
        for command, decision in zip(commands, recorded, strict=True):
            # A recorded decision is final, even if this node has since lost the leadership.
            if not isinstance(command, RecordDecision):
                self.decisions.record(command)
            elif decision is not None:
                self.decisions.record(RecordDecision(decision))
        record_decided(commands, recorded)
        return recorded

    async def hand_over(self) -> None:
        """Resigns permanently, and waits until another node is the leader."""
        if self._core.role is not Role.LEADER:
            raise self.status.not_leader()
        self._after_step(self._core.resign())
        try:
            async with asyncio.timeout(DRAIN_TIMEOUT_S):
                while self._core.leader_id is None:
                    await self.changed()
        except TimeoutError:
            raise Unavailable("no node has taken over in time") from None

    async def stand_aside(self, successor: str) -> None:
        """The highest of the other nodes takes over, which need not be `successor`."""
        if self._core.role is Role.LEADER:
            self._after_step(self._core.stand_aside())

    async def step_down(self) -> None:
        self._after_step(self._core.fenced())

    def _tick(self) -> None:
        for _ in range(self._ticker.passed()):
            self._after_step(self._core.tick())
        self._ticker.wait(1, self._leader_delay.growth_s / self._timing.leader_silence)

    def _receive(self, message: Message, epoch: int) -> None:
        if self._pinged is not None and self._pinged[0] == message.sender:
            # A sender without an epoch has only just started, so it was down, and not late.
            if epoch:
                self._leader_delay.add(asyncio.get_running_loop().time() - self._pinged[1])
            self._pinged = None
        self._epoch_seen = max(self._epoch_seen, epoch)
        if self._epoch is not None and self._epoch.number < epoch:
            self._fenced(self._epoch, f"{message.sender} has seen epoch {epoch}")
        self._after_step(self._core.step(message))

    def _after_step(self, messages: list[Message]) -> None:
        """Runs after each step of the core: sends its messages, begins or ends a reign, and publishes the status."""
        for message in messages:
            self._messenger.send(message, self._epoch_seen)
            if message.kind is Kind.PING and (self._pinged is None or self._pinged[0] != message.recipient):
                self._pinged = (message.recipient, asyncio.get_running_loop().time())
        leads = self._core.role is Role.LEADER
        if self._reigning is not None and (not leads or self._core.reign != self._reign):
            self._reigning.cancel()
            self._reigning = None
            self._epoch = None
        if leads and self._reigning is None:
            self._reign = self._core.reign
            self._reigning = self._tasks.start(self._lead())
        self._publish()

    def _publish(self) -> None:
        status = self.status
        if recording.is_on():
            state = recording.StateChanged(
                self._core.role.name.lower(), status.epoch, status.leader_id or "", engine="bully"
            )
            state.timeout_ms, state.timer_ms = (ticks * self._tick_ms for ticks in self._core.timer)
            recording.record(state)
        if status != self._last:
            if self._last is None or status.leader_id != self._last.leader_id:
                log.info("leader changed", leader_id=status.leader_id, role=self._core.role.name.lower())
            self._last = status
            change, self._change = self._change, asyncio.Event()
            change.set()

    async def _lead(self) -> None:
        try:
            epoch = await until_answered("acquire the epoch", partial(self._begin, secrets.token_hex(16)))
            if epoch is not None:
                log.info("this node leads and is ready", epoch=epoch.number, decisions=self.decisions.retained_count)
                recording.happened("epoch raised", epoch=epoch.number)
                self._epoch = epoch
                self._epoch_seen = max(self._epoch_seen, epoch.number)
                self._publish()
                await self._watch(epoch)
        except Exception as error:  # noqa: BLE001 - any exception here is a bug
            end_process(INVARIANT_BROKEN, "an executor cannot lead", error)

    async def _begin(self, incarnation: str) -> Epoch | None:
        """Raises the epoch and reads all decisions. Returns None if another node raises the epoch meanwhile."""
        epoch = await self._fenced_log.epoch()
        # An earlier attempt may have raised the epoch even though its response was lost. If so, do not raise the epoch
        # again.
        if epoch.incarnation != incarnation:
            epoch = await self._fenced_log.raise_epoch(epoch.number, self._core.node_id, incarnation)
        if epoch.incarnation == incarnation:
            await self._fenced_log.read_into(self.decisions)
            # Check the epoch again: another leader may have changed the log while this node read it page by page.
            epoch = await self._fenced_log.epoch()
        if epoch.incarnation != incarnation:
            self._fenced(None, f"{epoch.node_id} has raised the epoch to {epoch.number}")
            return None
        return epoch

    async def _watch(self, epoch: Epoch) -> None:
        """Polls the database for the epoch, because a new leader's messages may not reach this node."""

        async def check() -> None:
            current = await self._fenced_log.epoch()
            if current != epoch:
                self._fenced(epoch, f"{current.node_id} has raised the epoch to {current.number}")

        # It is safe to miss a check, because the database also checks the epoch on every write.
        await repeat("check the epoch", check, every_s=EPOCH_CHECK_S, survives=ServiceError)

    def _fenced(self, epoch: Epoch | None, why: str) -> None:
        if self._core.role is Role.LEADER and epoch == self._epoch:
            log.warning("leadership lost: the epoch is stale", why=why)
            self._after_step(self._core.fenced())


def _timing(config: ExecutorConfig) -> Timing:
    silence = max(3, round(config.election_timeout_ms / config.heartbeat_interval_ms))
    answer = max(2, silence // 2)
    return Timing(leader_silence=silence, answer=answer, takeover=2 * answer, repeat=silence, fenced=2 * silence)
