"""Gives a rival's PostgreSQL two synchronous standbys. Like ours, its commits are then on two of three nodes."""

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

import psycopg

from benchmarks.processes import running_postgres, wait_until
from bookstore.launcher.postgres_programs import programs
from bookstore.launcher.system import POSTGRES

STANDBYS: Final = ("standby1", "standby2")
_QUORUM: Final = f"ANY 1 ({', '.join(STANDBYS)})"


@contextmanager
def running_standbys(directory: Path, primary_url: str) -> Iterator[list[int]]:
    """Yields the standbys' pids. Raises RuntimeError unless they are synchronous before and after the `with` block."""
    with ExitStack() as stack:
        servers = []
        for name in STANDBYS:
            # The primary identifies a standby by its application name, which the backup writes into its configuration.
            command = (
                str(programs() / "pg_basebackup"), "--dbname", f"{primary_url}?application_name={name}",
                "--pgdata", str(directory / name / POSTGRES), "--write-recovery-conf", "--checkpoint", "fast",
            )  # fmt: skip
            subprocess.run(command, check=True)
            _, server = stack.enter_context(running_postgres(directory / name))
            servers.append(server)
        with psycopg.connect(primary_url, autocommit=True) as connection:
            connection.execute(f"ALTER SYSTEM SET synchronous_standby_names = '{_QUORUM}'")
            connection.execute("SELECT pg_reload_conf()")
        wait_until(lambda: _are_synchronous(primary_url), servers)
        yield [server.pid for server in servers]
        # With only one standby, the primary would still commit, but would have done less work.
        if not _are_synchronous(primary_url):
            raise RuntimeError("a standby is no longer synchronous")


def _are_synchronous(primary_url: str) -> bool:
    """Returns whether both standbys are in the quorum, and a commit waits until one has flushed it to disk."""
    query = """
        SELECT application_name FROM pg_stat_replication
        WHERE state = 'streaming' AND sync_state = 'quorum' AND current_setting('synchronous_commit') = 'on'
    """
    with psycopg.connect(primary_url) as connection:
        return {name for (name,) in connection.execute(query)} == set(STANDBYS)
