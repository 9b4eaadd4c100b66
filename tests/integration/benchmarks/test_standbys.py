"""The replicated rival must really wait for a standby."""

import os
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest

from benchmarks.processes import paused, running_postgres
from benchmarks.standbys import running_standbys
from tests.support.waiting import eventually

pytestmark = [pytest.mark.not_in_ci, pytest.mark.slow]


def test_a_commit_waits_for_one_standby_and_a_lost_standby_fails_the_run(tmp_path: Path) -> None:
    with running_postgres(tmp_path) as (url, _), ThreadPoolExecutor(1) as client:

        def execute(statement: str) -> int:
            with psycopg.connect(url) as connection:
                return connection.execute(statement).rowcount

        def is_ready() -> bool:
            try:
                return execute("SELECT 1") == 1
            except psycopg.OperationalError:
                return False

        def run() -> None:
            with running_standbys(tmp_path, url) as (first, second):
                with paused([first]):
                    with paused([second]):
                        commit = client.submit(execute, "CREATE TABLE replicated ()")
                        waiting = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
                        eventually(lambda: execute(waiting), "the commit to wait for a standby")
                        assert not commit.done()
                    commit.result(timeout=60)
                os.kill(first, signal.SIGINT)
                eventually(lambda: execute("SELECT 1 FROM pg_stat_replication") == 1, "the standby to disconnect")

        eventually(is_ready, "the primary to start")
        with pytest.raises(RuntimeError, match="no longer synchronous"):
            run()
