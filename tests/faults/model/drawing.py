"""Records a counterexample of two-phase commit for the lab's player. Each line of the trace becomes one step."""

from collections.abc import Callable, Iterable

from lab.pairing import Event
from tests.faults.model.messages import (
    PARTICIPANTS,
    Acknowledged,
    Ask,
    Completed,
    Finished,
    HandOut,
    LostDisk,
    Message,
    PowerCut,
    Recorded,
    Silence,
    Standing,
    Unknown,
    Voted,
)
from tests.faults.model.nodes import Leader
from tests.faults.model.state import Move, State, bits_of
from tests.faults.model.trace import attempt_name, line, order_name, say
from tests.faults.model.world import World
from tests.support.handout import Handout
from utils.observe.recording import Fields, Happened, MessageReceived, MessageSent, StateChanged
from utils.two_phase_commit.actions import Propose, RecordAsFinished, SendDecision, SendPrepare, TryAgain
from utils.two_phase_commit.messages import Attempt


def draw_moves(
    world: World, moves: Iterable[Move], introduction: str = "", remark: Callable[[Move], str] = lambda _: ""
) -> tuple[Handout, list[str]]:
    """Returns the recording, and the names of the leaders in it. `remark` adds a sentence to a move."""
    drawing = _Drawing(world)
    if introduction:
        drawing.handout.tell(introduction)
    for move in moves:
        drawing.draw(move, remark(move))
    return drawing.handout, drawing.leaders


class _Drawing:
    def __init__(self, world: World) -> None:
        self.handout = Handout()
        self.leaders: list[str] = []
        self._world = world
        self._standings: dict[tuple[str, str], Standing] = {}
        self._under_way: dict[Message, Event] = {}
        self._draw_state(world.initial())

    def draw(self, move: Move, remark: str) -> None:
        world, (step, before, after) = self._world, move
        actor = f"leader_{step.actor}" if isinstance(step.actor, int) else step.actor
        if step.message < 0:
            self._draw_state(after)
            sentences = [line(step.actor, None, ()).capitalize()]
        else:
            message = world.message(step.message)
            self._receive(actor, message)
            self._draw_state(after)
            # `after` lacks the messages that can have no effect, but a reader expects to see them sent.
            whole = next(state for each, state, _ in world.steps(before) if each == step)
            sent = [world.message(number) for number in bits_of(whole.messages & ~before.messages)]
            told = [
                self._send(actor, each) for each in sent if not isinstance(each, Silence | Ask | Unknown | TryAgain)
            ]
            sentences = [f"{actor} {_hears(message)}", remark, f"It {' and '.join(told)}" if told else ""]
        relevant = {world.message(number) for number in bits_of(after.messages)}
        for message in self._under_way.keys() - relevant:
            self.handout.retire(self._under_way.pop(message), is_lost=False)
        self.handout.tell(". ".join(filter(None, sentences)) + ".")

    def _receive(self, actor: str, message: Message) -> None:
        if (described := _described(message)) is None:
            self.handout.add(Happened(_hears(message), node=actor))
            return
        if isinstance(message, Ask):
            # The model keeps an inquiry ready from the vote on. It is drawn only if it is used.
            self.handout.add(MessageSent(*described, node=message.participant))
        self._under_way.pop(message, None)
        self.handout.add(MessageReceived(*described, node=actor))

    def _send(self, actor: str, message: Message) -> str:
        """Returns what the actor does, in words."""
        if described := _described(message):
            sent = self._under_way[message] = self.handout.add(MessageSent(*described, node=actor))
            fields = sent["fields"]
            sent["peer"] = f"leader_{fields['epoch']}" if actor in PARTICIPANTS else fields["participant"]
        match message:
            case Voted(_, vote):
                return f"responds: {vote.kind}"
            case Acknowledged(_, _, acknowledgement):
                return "acknowledges" if acknowledgement.done else "cannot apply it"
            case Propose():
                return f"sends {say(message)} to the log"
            case Recorded():
                return f"has {say(message)}"
            case RecordAsFinished():
                return f"asks the log to {say(message)}"
            case Completed() | Finished():
                return f"confirms that {say(message)}"
        return f"sends {say(message)}"

    def _draw_state(self, state: State) -> None:
        for leader in map(self._world.leader, state.leaders):
            if isinstance(leader, Leader) and (name := f"leader_{leader.epoch}") not in self.leaders:
                self.leaders.append(name)
                self.handout.add(StateChanged("leader", leader.epoch, node=name))
        for name in PARTICIPANTS:
            for order_id in self._world.scenario.order_ids:
                standing = self._world.standing(name, state, order_id)
                if self._standings.get((name, order_id)) != standing:
                    self._standings[name, order_id] = standing
                    self.handout.add(Happened("standing", _standing_fields(name, order_id, standing), node=name))


def _standing_fields(participant: str, order_id: str, standing: Standing) -> Fields:
    """Returns a standing of lab/page/js/participants.js."""
    return _fields(participant, standing.attempt or Attempt(order_id, 0, 0)) | {
        "phase": {"": "idle", "declined": "aborted"}.get(standing.phase, standing.phase),
        "isHolding": standing.held > 0,
        "hasAsked": False,
        "books": standing.done or standing.held,
        "authorise": True,
    }


def _hears(message: Message) -> str:
    match message:
        case HandOut(order_id):
            return f"takes order {order_name(order_id)} from the queue"
        case Silence(attempt):
            return f"stops waiting for the votes on {attempt_name(attempt)}"
        case TryAgain():
            return "tries again"
        case Ask(participant, attempt):
            return f"is asked about {attempt_name(attempt)} by {participant}, which is in doubt"
        case PowerCut():
            return "loses power, and restarts much later"
        case LostDisk():
            return "loses its disk"
        case SendPrepare(participant) | SendDecision(participant):
            return f"receives {say(message).removesuffix(f' to {participant}')}"
        case Voted() | Propose():
            return f"receives {say(message)}"
    return f'receives "{say(message)}"'


def _described(message: Message) -> tuple[str, Fields] | None:
    """Returns a message between a leader and a participant, as utils/two_phase_commit/io/recorder.py records it."""
    match message:
        case SendPrepare(participant, attempt):
            return "Prepare", _fields(participant, attempt)
        case Voted(participant, vote):
            return "Vote", _fields(participant, vote.attempt) | {"vote": vote.kind.value}
        case SendDecision(participant, decision):
            return "Decide", _fields(participant, decision.attempt) | {"commit": decision.commit}
        case Acknowledged(participant, decision, acknowledgement):
            return "Acknowledgement", _fields(participant, decision.attempt) | {"done": acknowledgement.done}
        case Ask(participant, attempt):
            return "Resolve", _fields(participant, attempt)
    return None


def _fields(participant: str, attempt: Attempt) -> Fields:
    return attempt.log_fields | {"order_id": order_name(attempt.order_id), "participant": participant}
