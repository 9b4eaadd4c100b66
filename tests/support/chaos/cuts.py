"""The network links that each kind of partition blocks."""

from collections.abc import Iterator, Set as AbstractSet

from bookstore.launcher.system import PORTS
from bookstore.testing.shop_client import CLUSTERS
from tests.support.chaos.schedule import Kind

CLIENTS = "clients"
EVERYBODY = frozenset({*PORTS, CLIENTS})
CUTS = (
    Kind.CUT_OFF,
    Kind.SPLIT,
    Kind.CUT_PEERS,
    Kind.CUT_PEER,
    Kind.CUT_CLIENTS,
    Kind.DROP_OUTGOING,
    Kind.DROP_INCOMING,
)

# A one-way link: (senders, receivers).
Link = tuple[AbstractSet[str], AbstractSet[str]]


def blocked_links(kind: Kind, nodes: list[str]) -> Iterator[Link]:
    for node in nodes:
        others = EVERYBODY - {node}
        match kind:
            case Kind.CUT_OFF:
                yield from _both(node, others)
            case Kind.SPLIT:
                yield from _both(node, EVERYBODY - set(nodes))
            case Kind.CUT_PEERS:
                yield from _both(node, set(_peers(node)))
            case Kind.CUT_PEER:
                yield from _both(node, {_peers(node)[0]})
            case Kind.CUT_CLIENTS:
                yield from _both(node, {CLIENTS})
            case Kind.DROP_OUTGOING:
                yield {node}, others
            case Kind.DROP_INCOMING:
                yield others, {node}


def _both(node: str, others: AbstractSet[str]) -> Iterator[Link]:
    yield {node}, others
    yield others, {node}


def _peers(node: str) -> list[str]:
    """Returns the node's peers, starting with the node that follows it in the cluster's list."""
    nodes = next(nodes for nodes in CLUSTERS.values() if node in nodes)
    place = nodes.index(node)
    return [*nodes[place + 1 :], *nodes[:place]]
