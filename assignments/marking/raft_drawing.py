"""Records a run of raft_exchanges.py for the lab's player."""

from collections.abc import Mapping
from typing import NamedTuple

from tests.support.handout import Handout
from utils.observe.recording import Fields, Happened, MessageReceived, MessageSent, StateChanged


class Node(NamedTuple):
    role: str = "follower"
    term: int = 0
    voted_for: str | None = None
    # The entries' terms.
    log: tuple[int, ...] = ()
    commit_index: int = 0
    # Only a leader has this: how many of its entries each node is known to have stored.
    stored: tuple[int, ...] = ()

    @property
    def leads(self) -> bool:
        return self.role == "leader"


class Audience:
    """Ignores everything, as the search does."""

    def tell(self, text: str) -> None:
        """Ends a step."""

    def show(self, name: str, nodes: Mapping[str, Node]) -> None:
        """Reports that this node has changed."""

    def note(self, name: str, what: str, fields: Fields) -> None:
        """Reports an event of lab/page/js/events.js."""

    def send(self, sender: str, recipient: str, message: str, fields: Fields, *, is_lost: bool = False) -> None:
        """`message` is a name from the paper."""

    def receive(self, sender: str, recipient: str, message: str, fields: Fields) -> None:
        """Takes the same arguments as `send` did."""

    def deliver(self, sender: str, recipient: str, message: str, fields: Fields) -> None:
        self.send(sender, recipient, message, fields)
        self.receive(sender, recipient, message, fields)


class Drawing(Audience):
    def __init__(self) -> None:
        self.handout = Handout()

    def tell(self, text: str) -> None:
        self.handout.tell(text)

    def show(self, name: str, nodes: Mapping[str, Node]) -> None:
        node = nodes[name]
        state = StateChanged(
            node.role,
            node.term,
            voted_for=node.voted_for or "",
            commit_index=node.commit_index,
            last_index=len(node.log),
            terms=tuple((node.log.index(term) + 1, term) for term in dict.fromkeys(node.log)),
            match_index=dict(zip(nodes, node.stored, strict=False)),
            node=name,
        )
        self.handout.add(state)

    def note(self, name: str, what: str, fields: Fields) -> None:
        self.handout.add(Happened(what, fields, node=name))

    def send(self, sender: str, recipient: str, message: str, fields: Fields, *, is_lost: bool = False) -> None:
        sent = self.handout.add(MessageSent(message, fields, recipient, node=sender))
        if is_lost:
            self.handout.retire(sent, is_lost=True)

    def receive(self, sender: str, recipient: str, message: str, fields: Fields) -> None:
        self.handout.add(MessageReceived(message, fields, sender, node=recipient))
