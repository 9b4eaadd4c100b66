"""State-space reduction: which states the explorer skips, and why skipping them hides no behaviour."""

from tests.faults.model.messages import Acknowledged, Ask, Cancel, Finished, HandOut, LostDisk, PowerCut
from tests.faults.model.state import PLACES, State, bits_of
from tests.faults.model.world import World
from utils.two_phase_commit.actions import SendPrepare
from utils.two_phase_commit.messages import Attempt


class Reduction:
    """Merges equivalent states.

    This is sound only if participants never lose durable state, because such a loss can make an obsolete message
    relevant again.
    """

    def __init__(self, world: World) -> None:
        self._world = world
        # These fields cache two facts about each message: whether it is an acknowledgement, and which node's state
        # determines whether it is obsolete.
        self._sorted = 0
        self._acknowledgements = 0
        self._matter_to: dict[str | int, int] = {}
        # Maps (leaders' states, acknowledgements) to the leaders' states after those acknowledgements are delivered.
        self._acknowledged: dict[tuple[tuple[int, ...], int], tuple[int, ...]] = {}
        # Caches which messages can still have an effect. The key is (messages, their recipient's state, leaders).
        self._live: dict[tuple[int, int, tuple[int, ...]], int] = {}

    def reduced(self, state: State) -> State:
        """Returns a simplified state that behaves exactly like `state` from here on."""
        for message in range(self._sorted, state.messages.bit_length()):
            self._sort(message)
        if (leaders := self._after_acknowledgements(state)) != state.leaders:
            state = State(*state[:4], leaders, state.messages)
        live = self._without_obsolete(state)
        return state if live == state.messages else State(*state[:4], leaders, live)

    def _sort(self, message: int) -> None:
        content = self._world.message(message)
        if isinstance(content, Acknowledged | Finished):
            self._acknowledgements |= 1 << message
        reader = content.participant if isinstance(content, Ask) else self._world.addressee(message)
        self._matter_to[reader] = self._matter_to.get(reader, 0) | 1 << message
        self._sorted += 1

    def _after_acknowledgements(self, state: State) -> tuple[int, ...]:
        """Returns the leaders after each acknowledgement that neither triggers a message nor disables another step.

        Two kinds qualify: the first acknowledgement of a decision, and the log's confirmation that an order is fully
        acknowledged. No invariant can observe their delivery, and it commutes with every other step, so delivering them
        early hides no behaviour.
        """
        key = (state.leaders, state.messages & self._acknowledgements)
        if (leaders := self._acknowledged.get(key)) is None:
            leaders = state.leaders
            for message in bits_of(key[1]):
                for at, leader in enumerate(leaders):
                    number, sent, fault = self._world.outcome("leader", leader, message)
                    if number != leader and not sent and fault is None:
                        leaders = (*leaders[:at], number, *leaders[at + 1 :])
            self._acknowledged[key] = leaders
        return leaders

    def _without_obsolete(self, state: State) -> int:
        """Returns the messages without the obsolete ones, meaning those that can never have an effect again.

        This adds no behaviour, because any message may be lost anyway. It hides none either, because a message counts
        as obsolete only if neither it nor its response would change any node.

        An obsolete message stays obsolete, because a coordinator never returns to an earlier attempt or step, a
        participant's highest attempt never decreases, and a node that later needs a response asks again. The exceptions
        are a Prepare that found the participant busy and an in-doubt inquiry. Both can get a different response later,
        so they are kept.
        """
        live, nodes, leaders, in_network = 0, state.nodes, state.leaders, state.messages
        for reader, theirs in self._matter_to.items():
            if messages := in_network & theirs:
                key = (messages, nodes[PLACES[reader]] if reader in PLACES else -1, leaders)
                if (of_use := self._live.get(key)) is None:
                    of_use = sum(1 << message for message in bits_of(messages) if self._is_live(state, message))
                    self._live[key] = of_use
                live |= of_use
        return live

    def _is_live(self, state: State, message: int) -> bool:
        content, addressee = self._world.message(message), self._world.addressee(message)
        if isinstance(content, HandOut | Cancel | PowerCut | LostDisk):
            return True
        if isinstance(content, Ask):
            return self._is_at(state, content.participant, content.attempt, "prepared")
        if isinstance(content, SendPrepare) and self._is_at(state, content.participant, content.attempt, "busy"):
            return True
        if addressee == "log" and not self._world.may_commit(state, message):
            return False
        if isinstance(addressee, str) and addressee != "leaders":
            return self._makes_a_difference(state, addressee, state.nodes[PLACES[addressee]], message)
        return any(
            addressee in ("leaders", self._world.leader(leader).epoch)
            and self._makes_a_difference(state, "leader", leader, message)
            for leader in state.leaders
        )

    def _makes_a_difference(self, state: State, actor: str, node: int, message: int) -> bool:
        number, sent, fault = self._world.outcome(actor, node, message)
        if number != node or fault is not None:
            return True
        # The node's state is unchanged, so the message matters only if the node's response can still have an effect.
        # Inquiries are ignored here, because they depend only on the participant's state, not on the message. Leaders
        # are skipped, because they send nothing unless their state changes.
        return actor != "leader" and any(
            not isinstance(self._world.message(answer), Ask) and self._is_live(state, answer)
            for answer in bits_of(sent)
        )

    def _is_at(self, state: State, participant: str, attempt: Attempt, phase: str) -> bool:
        standing = self._world.standing(participant, state, attempt.order_id)
        return standing.attempt == attempt and standing.phase == phase
