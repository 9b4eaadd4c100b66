"""What `upgrade finish` tells the owner. tests/faults/system/test_upgrades.py tests the upgrade itself."""

from pathlib import Path
from unittest import mock

import pytest

from bookstore.cli import upgrade
from tests.support.command import bookstore, output_of
from tests.support.wording import Containing
from utils.pb.upgrade_pb2 import CheckMembersResponse, GetActiveLevelResponse
from utils.storage.format_levels import FIRST_LEVEL, NEWEST_LEVEL
from utils.storage.postgres_stand_in import StandIn


@pytest.fixture
def queue(monkeypatch: pytest.MonkeyPatch) -> mock.AsyncMock:
    stub = mock.AsyncMock()
    monkeypatch.setattr(upgrade, "addressed_nodes", lambda *_: ["unused:1"])
    monkeypatch.setattr(upgrade, "UpgradeServiceStub", lambda _: stub)
    monkeypatch.setattr(upgrade, "CrossCheckServiceStub", lambda _: stub)
    return stub


def test_a_finished_shop_is_finished_although_a_node_is_down(queue: mock.AsyncMock, tmp_path: Path) -> None:
    queue.GetActiveLevel.return_value = GetActiveLevelResponse(active_level=NEWEST_LEVEL)
    queue.CheckMembers.return_value = CheckMembersResponse(obstacles=["db-node2 does not respond"])
    assert output_of(tmp_path, "upgrade", "finish").startswith("There is nothing to finish")


def test_a_demonstration_without_postgresql_is_told_to_skip_the_backup(queue: mock.AsyncMock, tmp_path: Path) -> None:
    queue.GetActiveLevel.return_value = GetActiveLevelResponse(active_level=FIRST_LEVEL)
    queue.CheckMembers.return_value = CheckMembersResponse()
    StandIn.of(tmp_path).announce("It is not installed.")
    refused = bookstore(tmp_path, "upgrade", "finish")
    assert refused.returncode == 1
    assert refused.stderr == Containing("no PostgreSQL", "--no-backup")
    queue.FinishUpgrade.assert_not_called()
    assert output_of(tmp_path, "upgrade", "finish", "--no-backup").startswith("The upgrade is finished")
