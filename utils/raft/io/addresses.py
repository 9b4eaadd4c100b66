"""Peer addresses, taken from the peers' own messages, the cluster configuration and the environment."""

from collections.abc import Mapping

# The maximum number of advertised addresses to keep. It is larger than any cluster, because non-members advertise their
# addresses too.
ADVERTISED_MAX = 64


class AddressBook:
    """Maps node ids to host:port. An address that a node advertises may be newer than the configured address."""

    def __init__(self, node_id: str, environment: Mapping[str, str]) -> None:
        """`environment` maps node ids to the addresses that were configured at startup, including this node's own."""
        self.own = environment[node_id]
        self._node_id = node_id
        self._environment = environment
        self._advertised: dict[str, str] = {node_id: self.own}
        self.configured: Mapping[str, str] = environment

    def heard(self, node_id: str, address: str) -> None:
        """Records the address that `node_id` advertises. Evicts the oldest peer if the table is full."""
        if node_id not in self._advertised and len(self._advertised) >= ADVERTISED_MAX:
            del self._advertised[next(other for other in self._advertised if other != self._node_id)]
        self._advertised[node_id] = address

    def of(self, node_id: str) -> str | None:
        """Returns the address at which the node is most likely reachable, or None if no address is known."""
        return self._advertised.get(node_id) or self.configured.get(node_id) or self._environment.get(node_id)

    def candidates(self, node_id: str) -> list[str]:
        """Returns all known addresses, the most likely one first."""
        sources = (self._advertised, self.configured, self._environment)
        return list(dict.fromkeys(source[node_id] for source in sources if source.get(node_id)))

    def moved(self) -> dict[str, str]:
        """Returns the new address of each member whose address in the configuration is out of date."""
        return {
            node_id: self._advertised[node_id]
            for node_id, configured in self.configured.items()
            if self._advertised.get(node_id, configured) != configured
        }
