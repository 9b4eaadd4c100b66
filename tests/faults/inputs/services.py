"""The production servicers and state machines of four services, each on a log that commits immediately."""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any

from google.protobuf.message import Message

from bookstore.shop.extensions.order_executor.bills import Bills
from bookstore.shop.extensions.order_executor.refund_queue import RefundQueueClient
from bookstore.shop.extensions.order_executor.refunds import Refunds
from bookstore.shop.extensions.order_queue import log_format
from bookstore.shop.extensions.order_queue.archive_servicer import ShopArchiveServicer
from bookstore.shop.extensions.order_queue.bills.bill_servicer import BillServicer
from bookstore.shop.extensions.order_queue.bills.refund_servicer import RefundServicer
from bookstore.shop.extensions.order_queue.change_servicer import ChangeServicer
from bookstore.shop.extensions.order_queue.fulfilment.customer_servicer import CustomerServicer
from bookstore.shop.extensions.order_queue.fulfilment.fulfilment_servicer import FulfilmentServicer
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.extensions.order_queue.servicer import ShopQueueServicer
from bookstore.shop.extensions.order_queue.wakeups import shop_topics_of
from bookstore.shop.extensions.payment.provider_servicer import ProviderServicer
from db_node.database_machine import DatabaseMachine
from db_node.decision_servicer import DecisionLogServicer
from db_node.freshness import Freshness
from db_node.replicated_participant import ReplicatedParticipant
from db_node.servicer import DatabaseServicer
from db_node.witness import DatabaseWitness
from order_executor.consensus_election import ConsensusElection
from order_executor.executor import Executor
from order_executor.leader_epoch import LeaderEpoch
from order_executor.queue_client import OrderQueueClient
from order_executor.servicer import ExecutorServicer
from order_queue.claims import Claims
from order_queue.history_servicer import HistoryServicer
from order_queue.wakeups import Wakeups, WakingMachine
from payment.payment_machine import PaymentMachine
from payment.replicated_payments import ReplicatedPayments
from payment.servicer import PaymentServicer
from payment.simulated_gateway import SimulatedGateway
from tests.support.fake_consensus import FakeConsensus
from tests.support.order_queue.in_memory import NO_BOUNDS, TEXTS, Context
from utils.clocks.history import DATABASE, PAYMENT
from utils.cluster.digest_service import ObservedMachine, digest_of
from utils.pb.archive_pb2_grpc import ArchiveServiceStub
from utils.pb.billing_pb2_grpc import BillServiceStub, ProviderServiceStub
from utils.raft.state_machine import capture
from utils.rpc.errors import Internal, ServiceError
from utils.two_phase_commit.decision_log import DecisionLog
from utils.two_phase_commit.io.participant_service import ParticipantClient, ParticipantServicer


class Node:
    """The leader of one service. It is also a channel, so a generated stub can call it."""

    def __init__(self, machine: Any, wrapped: Callable[[Any], Any] = lambda machine: machine) -> None:
        self.machine = machine
        self.log = FakeConsensus(ObservedMachine(wrapped(machine), machine))
        self.servicers: Sequence[object] = ()
        # The executors retry a failed call, so its error would otherwise go unnoticed.
        self.errors: list[Exception] = []
        self._snapshots: list[tuple[int, bytes]] = []

    async def call(self, method: str, request: Message, timeout: float = 30.0) -> Any:
        """Raises ServiceError for a refusal, and AssertionError for a bug."""
        servicer = next(one for one in self.servicers if hasattr(one, method))
        try:
            return await getattr(servicer, method)(request, Context(timeout))
        except Exception as error:
            if isinstance(error, ServiceError) and not isinstance(error, Internal):
                raise
            raise AssertionError(f"{method} failed: {error!r}") from error

    def unary_unary(self, path: str, **_: object) -> Callable[..., Awaitable[Any]]:
        async def call(request: Message, timeout: float) -> Any:
            try:
                return await self.call(path.rpartition("/")[2], request, timeout)
            except ServiceError as error:
                self.errors.append(error)
                raise
            except AssertionError as error:
                self.errors.append(error)
                raise Internal(str(error)) from error

        return call

    def take_snapshot(self) -> None:
        self._snapshots.append((len(self.log.commands), capture(self.machine)()))

    async def check_snapshots(self) -> None:
        """A replica that restores a snapshot, and applies the rest of the log, must have the leader's contents."""
        expected = await digest_of(self.machine.contents())
        for last_index, snapshot in self._snapshots:
            replica = type(self.machine)()
            replica.restore(snapshot)
            for index, command in enumerate(self.log.commands[last_index:], last_index + 1):
                replica.apply(index, command)
            found = await digest_of(replica.contents())
            _close(replica)
            assert found == expected, f"a {type(replica).__name__} differs after the snapshot at {last_index}"


class Services:
    """Create this in the event loop, and close it. The executors act only while `executor.run` runs."""

    def __init__(self) -> None:
        self.queue = _queue()
        self.database = _database()
        self.payment = _payment()
        self.executors = Node(DecisionLog())
        self.nodes = (self.queue, self.database, self.payment, self.executors)
        election = ConsensusElection(self.executors.log, self.executors.machine)
        self.executor = Executor(election, self._new_epoch(election))
        self.executors.servicers = (ExecutorServicer(election, self.executor, ArchiveServiceStub(self.queue)),)

    def close(self) -> None:
        _close(self.payment.machine)

    def _new_epoch(self, election: ConsensusElection) -> Callable[[int], LeaderEpoch]:
        queue = OrderQueueClient(self.queue, "order_executor_1")
        participants = {
            DATABASE: ParticipantClient(self.database, timeout_s=5),
            PAYMENT: ParticipantClient(self.payment, timeout_s=5),
        }
        provider = ProviderServiceStub(self.payment)
        bills = Bills(BillServiceStub(self.queue), provider, participants, events_interval_s=3_600)
        background = (Refunds(RefundQueueClient(self.queue), participants), bills)
        return partial(
            LeaderEpoch,
            election=election,
            queue=queue,
            participants=participants,
            in_flight_max=8,
            background=background,
        )


def _queue() -> Node:
    wakeups = Wakeups()
    node = Node(ShopMachine(), lambda machine: WakingMachine(machine, wakeups, partial(shop_topics_of, machine)))
    replica = ShopReplica(node.log, node.machine, Claims(), wakeups, NO_BOUNDS, archive=None, texts=TEXTS)
    activation = log_format.activation(log_format.VERSION)
    node.log.commands.append(activation)
    node.log.apply(activation)
    node.servicers = (
        ShopQueueServicer(replica),
        HistoryServicer(replica),
        ChangeServicer(replica),
        ShopArchiveServicer(replica),
        BillServicer(replica, read_interval_s=1),
        CustomerServicer(replica),
        FulfilmentServicer(replica),
        RefundServicer(replica),
    )
    return node


def _database() -> Node:
    node = Node(DatabaseMachine())
    node.servicers = (
        DatabaseServicer(node.log, node.machine, Freshness(node.log)),
        DatabaseWitness(node.log, node.machine, dict),
        DecisionLogServicer(node.log, node.machine),
        ParticipantServicer(ReplicatedParticipant(node.log, node.machine)),
    )
    return node


def _payment() -> Node:
    node = Node(PaymentMachine())
    participant = ReplicatedPayments(node.log, node.machine, SimulatedGateway("seed", 0.8, 0.8))
    node.servicers = (
        ParticipantServicer(participant),
        PaymentServicer(participant, participant.payments),
        ProviderServicer(None),
    )
    return node


def _close(machine: object) -> None:
    if isinstance(machine, PaymentMachine):
        machine.journal.close()
