"""The bounds of an exploration: how many leaders, orders and attempts it has, and which non-network faults occur."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Scenario:
    """The bounds of one exploration. `attempts` has one item per order: how many attempts each leader may make."""

    name: str
    leaders: int = 2
    attempts: tuple[int, ...] = (2,)
    # The numbers of the orders that the payment service declines. All other orders are authorised.
    declined: tuple[int, ...] = ()
    has_power_cuts: bool = False
    has_lost_disk: bool = False
    # Whether the owner may cancel the orders, and an Abort may time out, which lets a rejection complete without it.
    has_cancellation: bool = False
    copies: int = 1
    # At most this many deposed leaders keep running. Other deposed leaders stop, but the messages that they sent stay
    # in the network.
    deposed_max: int = 2
    # If True, leaders are elected by the Bully algorithm and an epoch fences the log. If False, Raft elects them.
    by_bully: bool = False
    # The state limit for a scenario that is too large to explore completely.
    states_max: int | None = None

    @property
    def order_ids(self) -> tuple[str, ...]:
        return tuple(f"{number:032x}" for number in range(1, len(self.attempts) + 1))

    @property
    def declined_ids(self) -> frozenset[str]:
        return frozenset(self.order_ids[number - 1] for number in self.declined)
