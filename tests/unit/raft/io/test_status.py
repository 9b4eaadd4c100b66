"""A node keeps its latest status changes for clients that poll for them."""

import pytest

from utils.raft.core.ready import RaftRole
from utils.raft.io import status as module
from utils.raft.io.status import RaftStatus, StatusWatch


def status(term: int, commit_index: int = 0) -> RaftStatus:
    return RaftStatus("node_1", RaftRole.FOLLOWER, term, None, None, commit_index, 0, 0, ready=False)


def test_changes_are_numbered_and_log_progress_is_not_a_change() -> None:
    watch = StatusWatch()
    for each in (status(1), status(1, commit_index=7), status(2)):
        watch.publish(each)
    assert [(change.number, change.status.term) for change in watch.changes_after(0)] == [(1, 1), (2, 2)]
    assert [change.number for change in watch.changes_after(1)] == [2]
    assert watch.changes_after(2) == []


def test_a_change_number_from_before_a_restart_returns_all_changes() -> None:
    watch = StatusWatch()
    watch.publish(status(1))
    assert [change.number for change in watch.changes_after(9)] == [1]


def test_old_changes_are_evicted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "CHANGES_KEPT", 2)
    watch = StatusWatch()
    for term in range(5):
        watch.publish(status(term))
    assert [change.number for change in watch.changes_after(0)] == [4, 5]
