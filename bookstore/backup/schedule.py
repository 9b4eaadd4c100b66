"""Makes backups at an interval. `bookstore up`, Compose and Kubernetes all run this as `bookstore backup --every`.

docs/operate/backups.md says what happens when the folder or the shop fails, and who is told.
"""

import os
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Final, NoReturn

from bookstore.backup import create, report
from bookstore.backup.series import Series
from bookstore.connection import ClusterConnection
from bookstore.errors import ShopError
from bookstore.operation import order_archive
from bookstore.operation.dates import is_future
from utils.identity.permissions import ORDER_QUEUE
from utils.pb.archive_pb2 import CheckArchiveResponse
from utils.runtime.retries import Backoff

# Between backups, the shop's mode and the folder are checked this often.
CHECK_INTERVAL_S: Final = 10
# After a failure, a schedule waits this long. The wait doubles with each further failure.
RETRY_S: Final = 15
RETRY_S_MAX: Final = 300
# One backup removes no more old files than this, so that a forgotten BACKUP_KEEP does not delete a year at once.
REMOVED_MAX: Final = 2
# The values of CheckArchiveResponse.is_live for which a schedule makes backups.
MODES: Final = {"always": (True, False), "live": (True,), "demonstration": (False,)}


@dataclass(frozen=True)
class Job:
    """Both functions raise ShopError or OSError."""

    # The absolute path. With `keep`, each backup adds the time to this name, and that many files stay.
    path: Path
    keep: int | None
    # Returns the shop's current addresses, which can change when it restarts.
    find_source: Callable[[], create.Source]
    # Writes a backup and returns its file. The last argument says whether old backups may be removed.
    back_up: Callable[[create.Source, ClusterConnection, bool], Path]


class Schedule:
    def __init__(self, job: Job, every_s: int, mode: str = "always") -> None:
        self._job = job
        self._every_s = every_s
        self._is_live_values = MODES[mode]
        # All backups share one connection, because gRPC never frees an event loop that it has used.
        self._connection: tuple[create.Source, ClusterConnection] | None = None
        # The Unix time of the next attempt, or None if the folder has yet to be read.
        self._due_at: float | None = None
        self._newest: Path | None = None
        self._left_over: list[Path] = []
        self._has_written = False
        self._failures = 0
        self._problem = self._reported = self._last_warning = ""

    def run(self) -> NoReturn:
        try:
            while True:
                self.step()
                wait_s = (self._due_at or 0) - time.time()
                time.sleep(wait_s if 0 < wait_s < CHECK_INTERVAL_S else CHECK_INTERVAL_S)
        finally:
            self._disconnect()

    def step(self) -> None:
        """Makes a backup if one is due, and keeps the shop's alert up to date."""
        try:
            source, shop = self._connect()
            status = order_archive.check_archive(shop)
            has_written = False
            if status.is_live in self._is_live_values:
                has_written = self._check_folder(source, status) and self._back_up_if_due(source, shop, status)
            else:
                self._due_at, self._problem, self._left_over = None, "", []
            problem = self._problem or self._problem_of_left_over()
            # Another schedule's problem is not cleared. This one's is repeated if a backup by hand has cleared it.
            shown = "" if has_written else status.backup_problem
            # Left-over files matter less than another schedule's failure.
            if problem != shown and (self._problem or shown in ("", self._reported)):
                report.set_problem(shop, problem)
            self._reported = problem
        except (ShopError, OSError) as error:
            self._warn_once(f"The backups cannot reach the shop, and keep trying: {error}")
        else:
            if not self._problem:
                self._last_warning = ""

    def _connect(self) -> tuple[create.Source, ClusterConnection]:
        source = self._job.find_source()
        if self._connection is None or self._connection[0] != source:
            self._disconnect()
            self._connection = source, ClusterConnection(queue_nodes=source.addresses[ORDER_QUEUE])
        return self._connection

    def _disconnect(self) -> None:
        if self._connection is not None:
            self._connection[1].close()
        self._connection = None

    def _check_folder(self, source: create.Source, status: CheckArchiveResponse) -> bool:
        """Returns whether the folder is usable. Plans the next backup if the folder is new or has returned."""
        folder = self._job.path.parent
        try:
            # Writing is the only reliable test, but it would keep a disk from sleeping.
            if not (self._newest and os.access(self._newest, os.F_OK) and os.access(folder, os.W_OK)):
                tempfile.TemporaryFile(dir=folder).close()
            if self._due_at is None:
                self._plan(source, status)
        except OSError as error:
            self._due_at, self._problem = None, report.problem_of(error, self._job.path)
            self._warn_once(self._problem)
            return False
        return True

    def _plan(self, source: create.Source, status: CheckArchiveResponse) -> None:
        # A schedule that is restarted again and again must not replace all older backups with new ones.
        earlier = Series(self._job.path, source.data_directory).own() if self._job.keep else []
        # The first backup in a new default folder is not put off, because `git clean` deletes the earlier folder.
        in_folder = [file for file in earlier if file.parent == self._job.path.parent]
        self._newest = in_folder[-1] if in_folder else None
        self._find_left_over(source)
        if self._newest and not self._must_prove_itself(status):
            self._wait(min(self._every_s, self._newest.stat().st_mtime + self._every_s - time.time()))
            self._problem = ""
        else:
            self._wait(0)

    def _must_prove_itself(self, status: CheckArchiveResponse) -> bool:
        """Returns whether the shop has an alert that only a new backup clears, as after a restore or a restart."""
        is_known = status.last_backup_ms and not is_future(status.last_backup_ms)
        has_failed = status.backup_problem not in ("", self._problem_of_left_over())
        return not self._has_written and (not is_known or has_failed)

    def _find_left_over(self, source: create.Source) -> None:
        if self._job.keep:
            self._left_over = Series(self._job.path, source.data_directory).left_over(self._job.keep)

    def _problem_of_left_over(self) -> str:
        return report.problem_of_left_over([file for file in self._left_over if os.access(file, os.F_OK)])

    def _back_up_if_due(self, source: create.Source, shop: ClusterConnection, status: CheckArchiveResponse) -> bool:
        """Returns whether a backup was written."""
        # If the wait is longer than the interval, the clock was set back.
        if self._due_at is None or 0 < self._due_at - time.time() <= self._every_s:
            return False
        # If PostgreSQL has forgotten the last backup, it may have lost covers that only older backups have.
        may_remove_old = self._has_written or bool(status.last_backup_ms)
        try:
            self._newest = self._job.back_up(source, shop, may_remove_old)
        except (ShopError, OSError) as error:
            self._problem = report.problem_of(error, self._job.path)
            self._failures += 1
            print(f"{self._problem} (failure {self._failures} in a row)", file=sys.stderr, flush=True)
            backoff = Backoff(first_s=RETRY_S, longest_s=min(self._every_s, RETRY_S_MAX), jitter=0)
            self._wait(backoff.delay_s(self._failures))
            return False
        self._has_written, self._failures, self._problem = True, 0, ""
        self._wait(self._every_s)
        self._find_left_over(source)
        return True

    def _wait(self, wait_s: float) -> None:
        self._due_at = time.time() + wait_s
        if wait_s >= 1:
            print(f"The next backup is in {timedelta(seconds=round(wait_s))}.", flush=True)

    def _warn_once(self, text: str) -> None:
        if text != self._last_warning:
            print(text, file=sys.stderr, flush=True)
        self._last_warning = text
