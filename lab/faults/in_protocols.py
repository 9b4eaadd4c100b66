"""The hooks of lab/faults/in_process.py that drop one incoming message, or make the election timer run out.

A message is dropped before the process records it, so the lab shows it as sent and never received.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from typing import Any, Final

from utils.cluster.topology import PAYMENT

TIMEOUT: Final = "timeout"
# A Heartbeat is an AppendEntries without entries.
_OF_RAFT: Final = (
    "AppendEntries", "Heartbeat", "AppendEntriesResponse", "PreVote", "PreVoteResponse", "RequestVote",
    "RequestVoteResponse",
)  # fmt: skip
_RESPONSES: Final = {"Prepare": "Vote", "Decide": "Acknowledgement"}
TO_LEADERS: Final = ("AppendEntriesResponse", *_RESPONSES, *_RESPONSES.values())
_MESSAGES: Final[dict[str, tuple[str, ...]]] = {
    "order_queue": _OF_RAFT,
    "order_executor": (*_OF_RAFT, *_RESPONSES.values()),
    "db_node": (*_OF_RAFT, *_RESPONSES),
    PAYMENT: (*_RESPONSES,),
}

# Takes TIMEOUT or a kind of message. Returns True, once, if that fault is armed.
Springs = Callable[[str], bool]
_Call = Callable[..., Awaitable[Any]]


def messages_of(cluster: str) -> tuple[str, ...]:
    """Returns the kinds of message that the nodes of a cluster, or the payment service, receive."""
    return _MESSAGES.get(cluster, ())


def wrap_raft(springs: Springs) -> None:
    from utils.raft.io.owner import Owner  # noqa: PLC0415

    owner: Any = Owner
    receive = owner.receive
    run_round = owner._round  # noqa: SLF001

    def kind_of(body: Any) -> str:
        name = type(body).__name__.removesuffix("Request")
        return "Heartbeat" if name == "AppendEntries" and not body.entries else name

    def round_and_time_out(self: Owner, core: Any) -> None:
        run_round(self, core)
        # The timeout gets a round of its own. A heartbeat in the same round would undo it before it is recorded.
        if not self.leads and springs(TIMEOUT):
            _, ticks_left = core.election_timer
            for _ in range(ticks_left):
                core.tick()
            run_round(self, core)

    def drop_and_receive(self: Owner, messages: Iterable[Any]) -> Any:
        delivered = [message for message in messages if not springs(kind_of(message.body))]
        return receive(self, delivered)

    owner.receive = drop_and_receive
    owner._round = round_and_time_out  # noqa: SLF001


def wrap_commit(springs: Springs) -> None:
    """Whether a request or its response is lost, the caller hears nothing until its deadline."""
    from utils.pb.two_phase_commit_pb2_grpc import ParticipantServiceStub  # noqa: PLC0415
    from utils.rpc.errors import DeadlineExceeded  # noqa: PLC0415
    from utils.two_phase_commit.io.participant_service import ParticipantServicer  # noqa: PLC0415

    def losing_request(name: str, handle: _Call) -> _Call:
        async def lose(servicer: Any, *arguments: Any) -> Any:
            if servicer._leads() and springs(name):  # noqa: SLF001
                await asyncio.Event().wait()
            return await handle(servicer, *arguments)

        return lose

    def losing_response(name: str, call: _Call) -> _Call:
        async def lose(request: Any, **options: Any) -> Any:
            response = await call(request, **options)
            if springs(name):
                await asyncio.sleep(options["timeout"])
                raise DeadlineExceeded(f"the lab has dropped the {name}")
            return response

        return lose

    stub: Any = ParticipantServiceStub
    create = stub.__init__

    def create_losing(self: Any, channel: Any) -> None:
        create(self, channel)
        for request, response in _RESPONSES.items():
            setattr(self, request, losing_response(response, getattr(self, request)))

    stub.__init__ = create_losing
    for request in _RESPONSES:
        setattr(ParticipantServicer, request, losing_request(request, getattr(ParticipantServicer, request)))
