"""What the shop adds to the payment service (utils/extensions.py)."""

from collections.abc import Sequence
from contextlib import AsyncExitStack


class Extension:
    def servicers(self, stack: AsyncExitStack) -> Sequence[object]:
        """Returns further gRPC servicers, which `stack` closes. Every node serves them, with or without a leader."""
        return ()
