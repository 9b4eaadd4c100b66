"""The recipes' edits fit today's files, and are complete."""

import argparse
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from bookstore.backup.target import Target
from bookstore.cli import cluster
from bookstore.cli.nodes import addressed_nodes
from tests.support.recipes import ROOT, edited_files

SHOW_THE_SEVENTH_CHECK = """
from bookstore.shop.sales import order_history
from lab import verification_steps
from orchestrator.history_responses import event_text
from utils.clocks.history import HistoryEvent
from utils.verification.events import CLOCK_OF, OWNER, SERVICES

print([CLOCK_OF["F"][service] for service in SERVICES])
print(event_text(HistoryEvent(host=OWNER["G"], name="G", clock=CLOCK_OF["G"])))
print(verification_steps.script())
print(order_history._SENTENCES["G"])
"""


@pytest.fixture(scope="module")
def compose() -> dict:
    return yaml.safe_load(edited_files("Add a participant")["docker-compose.yaml"])


def test_a_seventh_check_is_shown_everywhere_once_it_is_declared(tmp_path: Path) -> None:
    for package in ("utils", "transaction_verification"):
        shutil.copytree(ROOT / package, tmp_path / package)
    for path, text in edited_files("Add a seventh check").items():
        (tmp_path / path).write_text(text)
    environment = os.environ | {"PYTHONPATH": f"{tmp_path}:{ROOT}"}
    command = [sys.executable, "-c", SHOW_THE_SEVENTH_CHECK]
    output = subprocess.check_output(command, cwd=tmp_path, env=environment, text=True)
    assert output.splitlines()[:2] == ["[4, 2, 1]", "G: street checked"]
    assert "G: the street was checked." in output
    assert '"G": "the street is checked"' in output
    assert '["received", "A", "B", "D", "C", "E", "G", "F"]' in output


def test_a_backup_finds_the_added_participant(compose: dict, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("REMOTE_SHOP", "PARTICIPANTS"):
        monkeypatch.setenv(name, compose["services"]["backups"]["environment"][name])
    assert addressed_nodes(tmp_path, argparse.Namespace(), "loyalty") == ["loyalty:50053"]
    monkeypatch.setenv("LOYALTY", "127.0.0.1:1")
    assert addressed_nodes(tmp_path, argparse.Namespace(), "loyalty") == ["127.0.0.1:1"]


def test_a_restore_and_the_authority_fill_the_added_participants_volumes(compose: dict) -> None:
    services = compose["services"]
    data, identity, _ = (mount.partition(":")[0] for mount in services["loyalty"]["volumes"])
    assert {data, identity} <= compose["volumes"].keys()
    assert f"{data}:/shop/loyalty" in services["restore"]["volumes"]
    assert f"{identity}:/granted/loyalty" in services["certificates"]["volumes"]
    assert "loyalty/loyalty" in services["certificates"]["environment"]["IDENTITIES"].split()


def test_a_restore_in_containers_notices_a_participant_without_a_volume(tmp_path: Path) -> None:
    (tmp_path / "mounted").mkdir()
    participants = ["payment-service", "mounted", "loyalty"]
    assert Target(tmp_path, database_url="postgresql://").without_volume(participants) == ["loyalty"]
    assert Target(tmp_path).without_volume(participants) == []


def test_a_cluster_of_ones_own_needs_its_nodes(tmp_path: Path) -> None:
    with pytest.raises(SystemExit, match=r"clusters are order_queue, .* cluster --nodes HOST:PORT status counter`"):
        cluster.run(tmp_path, argparse.Namespace(action="status", cluster="counter", nodes=None))
