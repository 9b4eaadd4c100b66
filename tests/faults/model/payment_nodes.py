"""Two real payment nodes on a model of Raft, and mutants of that model.

Both nodes believe at all times that they lead. The model has only the guarantees that payment relies on: a command is
applied by both nodes before the takeover, and after it the old node can neither commit a command nor confirm a read.
"""

import contextlib
from collections.abc import Coroutine
from types import SimpleNamespace
from typing import Any, NamedTuple
from unittest import mock

from msgspec.structs import replace

from payment.payment_machine import COMMAND, PaymentMachine
from payment.replicated_payments import ReplicatedPayments
from payment.servicer import PaymentServicer
from payment.simulated_gateway import SimulatedGateway
from tests.support.two_phase_commit.builders import compensation, order_id, transaction
from utils.pb.payment_pb2 import GetPaymentRequest, GetPaymentResponse
from utils.raft.errors import OutcomeUnknownError
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition, NotFound, Unavailable
from utils.two_phase_commit.messages import Attempt, Decision
from utils.two_phase_commit.watermark import Watermark

OLD, NEW = 0, 1
NAMES = ("the old node", "the new node")
REFUND, READ, IN_DOUBT = "Compensate", "GetPayment", "in doubt?"
# An Attempt stands for its Prepare.
Request = Attempt | Decision | str
NO_RESPONSE, REFUSED = "no response", "refused"


class Replication(NamedTuple):
    """The defaults are Raft. Any other value is a mutant."""

    waits_for_majority: bool = True
    shares_the_log: bool = True
    fences_writes: bool = True
    fences_reads: bool = True
    logs_the_gateway: bool = True


class Cluster(NamedTuple):
    # Each node's journal, as an index into Nodes' table of snapshots.
    journals: tuple[int, int] = (0, 0)
    leader: int = OLD


class Nodes:
    """Moves the real state machines between states by their snapshots, and caches the outcome of each request."""

    def __init__(self, gateways: tuple[SimulatedGateway, SimulatedGateway], replication: Replication) -> None:
        self._gateways, self._replication = gateways, replication
        self._machines = (PaymentMachine(), PaymentMachine())
        self._snapshots: list[bytes] = []
        self._by_rows: dict[tuple[str, ...], int] = {}
        self._outcomes: dict[tuple[Cluster, int, Request], tuple[Cluster, Any]] = {}
        empty = self._saved(self._machines[OLD])
        self._loaded = (empty, empty)

    def close(self) -> None:
        for machine in self._machines:
            machine.journal.close()

    def handle(self, cluster: Cluster, node: int, request: Request) -> tuple[Cluster, Any]:
        """Returns the next state and the node's response."""
        if (key := (cluster, node, request)) not in self._outcomes:
            for machine, journal, loaded in zip(self._machines, cluster.journals, self._loaded, strict=True):
                if journal != loaded:
                    machine.restore(self._snapshots[journal])
            # The model has no event loop, by which a process would find its measured delay.
            with mock.patch("utils.runtime.delays.this_process", lambda: self):  # noqa: PT008 a Mock is slow
                response = _finished(self._call(cluster, node, request))
            old, new = map(self._saved, self._machines)
            self._loaded = (old, new)
            self._outcomes[key] = Cluster(self._loaded, cluster.leader), response
        return self._outcomes[key]

    async def _call(self, cluster: Cluster, node: int, request: Request) -> Any:
        participant = ReplicatedPayments(self._consensus(cluster, node), self._machines[node], self._gateways[node])
        try:
            if isinstance(request, Attempt):
                return (await participant.prepare([transaction(request)], Watermark()))[0].kind
            if isinstance(request, Decision):
                (acknowledgement,) = await participant.decide([request])
                return acknowledgement.confirmation_code if acknowledgement.done else REFUSED
            if request == REFUND:
                return (await participant.compensate(compensation())).refund_code
            return await participant.in_doubt() if request == IN_DOUBT else await _read(participant)
        except Unavailable:
            return NO_RESPONSE
        except FailedPrecondition:
            return REFUSED

    def _consensus(self, cluster: Cluster, node: int) -> Any:
        rules, is_deposed = self._replication, node != cluster.leader

        async def propose(command: bytes, *, timeout_s: float) -> Any:
            if is_deposed and rules.fences_writes:
                raise OutcomeUnknownError("no majority responds")
            if cluster.leader == OLD and rules.waits_for_majority and rules.shares_the_log:
                own = COMMAND.encode(replace(COMMAND.decode(command), gateway=self._gateways[NEW]))
                self._machines[NEW].apply(0, command if rules.logs_the_gateway else own)
            return self._machines[node].apply(0, command)

        async def read_barrier(*, timeout_s: float) -> None:
            if is_deposed and rules.fences_reads:
                raise OutcomeUnknownError("no majority responds")

        return SimpleNamespace(status=SimpleNamespace(ready=True), propose=propose, read_barrier=read_barrier)

    def _saved(self, machine: PaymentMachine) -> int:
        query = "SELECT hex(record) FROM records UNION ALL SELECT hex(payment) FROM payments"
        if (rows := tuple(machine.journal.database.execute(query))) not in self._by_rows:
            self._by_rows[rows] = len(self._snapshots)
            self._snapshots.append(machine.snapshot())
        return self._by_rows[rows]


async def _read(participant: ReplicatedPayments) -> str:
    with contextlib.suppress(NotFound):
        servicer = PaymentServicer(participant, participant.payments)
        payment = await servicer.GetPayment(GetPaymentRequest(order_id=order_id(1)), CallContext(deadline=0.0))
        return GetPaymentResponse.State.Name(payment.state).removeprefix("STATE_").lower()
    return "unknown"


def _finished(call: Coroutine[Any, Any, Any]) -> Any:
    try:
        call.send(None)
    except StopIteration as stopped:
        return stopped.value
    raise AssertionError("nothing in the model waits")
