"""What the sweep changes in the simulator: a bug does not end the run, and it has the effects of a real one."""

import re
import sys
from collections import defaultdict
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any, Final

import pytest

from tests.faults.simulation.loop import _PROCESS, Handle
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.world.host import Host
from tests.faults.system.world.loop import current_process
from utils.observe import bugs, logging
from utils.raft.io.snapshots import SnapshotSchedule

_EXIT: Final = re.compile(r"(?P<host>\S+) (crashed:|exited) ")


class TolerantWorld:
    def __init__(self, shop: SimulatedShop, patch: pytest.MonkeyPatch) -> None:
        self._shop = shop
        # What would have ended an ordinary run.
        self.complaints: list[str] = []
        # Why each process has ended by itself, by the name of its host.
        self.exits: dict[str, list[str]] = defaultdict(list)
        self._due_snapshots: set[str] = set()
        patch.setattr(shop.events, "fail", self._complain)
        patch.setattr(Host, "_had_to_restart", lambda *_: False)
        self._report_bugs(patch)
        self._survive_callbacks(patch)
        self._force_snapshots(patch)

    def request_snapshots(self) -> None:
        """Every Raft node takes a snapshot after its next entry."""
        self._due_snapshots = {node.name for node in self._shop.nodes}

    def _complain(self, why: str) -> None:
        self.complaints.append(why)
        self._shop.events.add("simulator", "TOLERATES", what=why)
        if ended := _EXIT.match(why):
            errors = (event.fields.get("exc_info") for event in reversed(self._shop.events.all))
            latest = sys.exception() or next((error for error in errors if isinstance(error, Exception)), None)
            self.exits[ended["host"]].append(f"{ended['host']} exits after {_describe(latest)}")

    def _report_bugs(self, patch: pytest.MonkeyPatch) -> None:
        """Passes errors through the real logger, which tells `status`."""
        patch.setattr(logging, "_buffer", SimpleNamespace(add=lambda _: None, flush=lambda: None))
        for level in ("error", "critical", "exception"):
            patch.setattr(logging._Logger, level, self._log_method(level))

    def _log_method(self, level: str) -> Callable[..., None]:
        add_event = self._shop.events.log_method(level)

        def log(logger: object, text: str, /, **fields: Any) -> None:
            add_event(logger, text, **fields)
            if level == "exception":
                fields.setdefault("exc_info", True)
            logging._collect(logger, "error", {"event": text, **fields})

        return log

    def _survive_callbacks(self, patch: pytest.MonkeyPatch) -> None:
        """asyncio only logs the exception of a callback."""
        call = self._shop.loop._call

        def call_and_log(handle: Handle) -> None:
            try:
                call(handle)
            except Exception as error:
                if handle.context.get(_PROCESS) is None:
                    raise
                handle.context.run(logging.get_logger().error, "Exception in callback", exc_info=error)

        patch.setattr(self._shop.loop, "_call", call_and_log)

    def _force_snapshots(self, patch: pytest.MonkeyPatch) -> None:
        started = SnapshotSchedule.started

        def is_due(schedule: SnapshotSchedule) -> bool:
            return schedule._entries > 0 and current_process().name in self._due_snapshots

        def note_start(schedule: SnapshotSchedule) -> None:
            if schedule._entries:
                self._due_snapshots.discard(current_process().name)
            started(schedule)

        patch.setattr(SnapshotSchedule, "is_due", property(is_due))
        patch.setattr(SnapshotSchedule, "started", note_start)


def _describe(error: BaseException | None) -> str:
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return bugs.describe(error) if error else "no exception"
