"""The addresses of other nodes. The nodes themselves, the configuration and the environment tell them."""

from collections.abc import Mapping

# The members, and some nodes that are not members, or not yet.
NODES_HEARD_MAX = 64


class Addresses:
    """Maps node ids to host:port. A node that has moved sends its new address before the configuration has it."""

    def __init__(self, node_id: str, environment: Mapping[str, str]) -> None:
        """`environment` has the addresses that this node was started with, including its own."""
        self.own = environment[node_id]
        self._node_id = node_id
        self._environment = environment
        self._heard: dict[str, str] = {node_id: self.own}
        self.configured: Mapping[str, str] = environment

    def heard(self, node_id: str, address: str) -> None:
        """`node_id` has sent this address as its own."""
        if node_id not in self._heard and len(self._heard) >= NODES_HEARD_MAX:
            del self._heard[next(other for other in self._heard if other != self._node_id)]
        self._heard[node_id] = address

    def of(self, node_id: str) -> str | None:
        """Returns the most likely address, or None if there is none."""
        return self._heard.get(node_id) or self.configured.get(node_id) or self._environment.get(node_id)

    def candidates(self, node_id: str) -> list[str]:
        """Returns all known addresses, the most likely one first."""
        sources = (self._heard, self.configured, self._environment)
        return list(dict.fromkeys(source[node_id] for source in sources if source.get(node_id)))

    def moved(self) -> dict[str, str]:
        """Returns the new address of each member whose address in the configuration is out of date."""
        return {
            node_id: self._heard[node_id]
            for node_id, configured in self.configured.items()
            if self._heard.get(node_id, configured) != configured
        }
