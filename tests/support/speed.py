"""Measures how slow this machine is. Tests multiply their timeouts by the result, PATIENCE."""

import time
from typing import Final

# The timing loop in `_measured` takes this many seconds on a typical idle machine.
_ORDINARY_S: Final = 0.035


def _measured() -> float:
    began = time.perf_counter()
    sum(number * number for number in range(500_000))
    return (time.perf_counter() - began) / _ORDINARY_S


# PATIENCE is at least 1, because a machine that is fast at import time may be busy later.
PATIENCE: Final = max(1.0, _measured())
