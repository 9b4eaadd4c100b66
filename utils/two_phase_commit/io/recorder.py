"""Records the messages of two-phase commit for the lab (utils/observe/recording.py), without the orders' contents."""

from collections.abc import Iterable

from utils.clocks.history import unpack_clock
from utils.observe import recording
from utils.observe.recording import Fields, MessageReceived, MessageSent
from utils.two_phase_commit.messages import Acknowledgement, Attempt, Decision, Resolution, Transaction, Vote

# An Attempt by itself is the request of a participant that is in doubt.
Message = Transaction | Vote | Decision | Acknowledgement | Attempt | Resolution


def record_sent(participant: str, messages: Iterable[Message]) -> None:
    """`participant` is the name of the participant that sends or receives the messages, such as "database"."""
    if recording.is_on():
        recording.record(*(MessageSent(*_described(participant, message)) for message in messages))


def record_received(participant: str, messages: Iterable[Message]) -> None:
    if recording.is_on():
        recording.record(*(MessageReceived(*_described(participant, message)) for message in messages))


def record_resolved(participant: str, decisions: Iterable[Decision]) -> None:
    """Records the decisions that a participant has applied after an inquiry, for which it sends no acknowledgement."""
    for decision in decisions:
        recording.happened("resolved", **_described(participant, decision)[1])


def _described(participant: str, message: Message) -> tuple[str, Fields]:
    attempt = message if isinstance(message, Attempt) else message.attempt
    fields: Fields = {**attempt.log_fields, "participant": participant}
    match message:
        case Transaction():
            return "Prepare", fields | {
                "clock": unpack_clock(message.clock).counts,
                "books": sum(item.quantity for item in message.items),
                # Real money moves only after the commit, so payment then holds no authorisation.
                "authorise": message.instrument.method.is_simulated,
            }
        case Vote():
            return "Vote", fields | {"vote": message.kind.value}
        case Decision():
            return "Decide", fields | {"commit": message.commit}
        case Acknowledgement():
            return "Acknowledgement", fields | {"done": message.done}
        case Attempt():
            return "Resolve", fields
        case Resolution():
            return "Resolution", fields | {"resolution": message.kind.value}
