"""What the workloads have in common. They are short, because Valgrind runs them about fifty times slower."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Final

CLIENTS: Final = 32
ORDERS: Final = 3 * CLIENTS
# These orders fill the caches, and let the interpreter specialize its bytecode.
WARM_UP_ORDERS: Final = CLIENTS
# This is the interval of the clusters' idle pings.
IDLE_S: Final = 5

# A workload enters this context once, around the part that counts.
Measured = Callable[[], AbstractContextManager[object]]
