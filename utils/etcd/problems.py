"""A node's lasting problems with etcd, which `bookstore status` shows."""

import asyncio
import math
from typing import Final, NamedTuple

from utils.etcd.errors import EtcdError, EtcdFullError
from utils.observe.bugs import RECENT_MINUTES

# A shorter failure is part of an ordinary failover in etcd.
LASTING_S: Final = 10.0


class _Failure(NamedTuple):
    since: float
    cause: str


class Problems:
    """Each `work` completes the sentence "This node cannot ..."."""

    def __init__(self) -> None:
        self._failures: dict[str, _Failure] = {}
        self._refusal = ""
        self._refused_at = -math.inf

    def failed(self, work: str, error: EtcdError) -> None:
        """Records a failure of work that will be tried again. It is a problem until `clear` is called."""
        if isinstance(error, EtcdFullError):
            # The node's own check of etcd's space reports this.
            self.clear(work)
        else:
            since = self._failures[work].since if work in self._failures else _now()
            self._failures[work] = _Failure(since=since, cause=str(error))

    def clear(self, work: str) -> None:
        self._failures.pop(work, None)

    def refused(self, error: EtcdError) -> None:
        """Records a write that was given up. Later writes do not clear it, because they may only be smaller."""
        self._refusal, self._refused_at = str(error), _now()

    def problem(self) -> str:
        """See `RpcServer.report_problem`."""
        for work, failure in self._failures.items():
            if _now() - failure.since >= LASTING_S:
                return f"cannot {work} in etcd ({failure.cause})."
        if _now() - self._refused_at < RECENT_MINUTES * 60:
            return f"had a write refused by etcd in the last {RECENT_MINUTES} minutes ({self._refusal})."
        return ""


def _now() -> float:
    return asyncio.get_running_loop().time()
