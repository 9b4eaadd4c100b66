"""Deploying again keeps a shop's keys and settings. Stand-ins for kubectl and Docker play the cluster."""

import json
import sys
from pathlib import Path
from typing import Any

import pytest

from deploy.kubernetes import secrets
from deploy.kubernetes.kubectl import Kubectl, KubectlError
from deploy.swarm import __main__ as swarm


class FakeSwarm:
    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.services: dict[str, Any] = {}
        self.secrets: set[str] = set()
        self.variables: dict[str, str] = {}
        self._monkeypatch = monkeypatch
        monkeypatch.setattr(swarm, "_docker", self._docker)
        monkeypatch.setattr(swarm, "_is_up_to_date", lambda _: True)

    def deploy(self, directory: Path, *options: str, **variables: str) -> None:
        with self._monkeypatch.context() as patch:
            patch.setattr(sys, "argv", ["deploy.swarm", str(directory), *options])
            for name, value in variables.items():
                patch.setenv(name, value)
            self.services.clear()
            swarm.main()

    def _docker(self, *arguments: str, standard_input: str = "{}", variables: dict[str, str] | None = None) -> str:
        if arguments[:2] == ("secret", "ls"):
            return "\n".join(self.secrets)
        part = json.loads(standard_input)
        self.services |= part["services"]
        self.secrets |= {secret["name"] for secret in part["secrets"].values()}
        self.variables = variables or {}
        return ""


def test_swarm_keeps_the_options_and_variables_that_a_later_run_omits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = FakeSwarm(monkeypatch)
    cluster.deploy(
        tmp_path, "--registry", "r.example/", "--tag", "1", "--etcd", SHOP_URL="https://a", LOG_LEVEL="DEBUG"
    )
    cluster.deploy(tmp_path, "--tag", "2", LOG_LEVEL="")
    assert cluster.services["orchestrator"]["image"] == "r.example/bookstore-services:2"
    assert "etcd_1" in cluster.services
    assert (cluster.variables["SHOP_URL"], cluster.variables["LOG_LEVEL"]) == ("https://a", "")


def test_swarm_refuses_a_directory_without_the_keys_of_the_stack(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = FakeSwarm(monkeypatch)
    cluster.deploy(tmp_path / "shop")
    with pytest.raises(SystemExit, match="has other keys"):
        cluster.deploy(tmp_path / "typo")
    assert cluster.services == {}


def test_kubernetes_refuses_a_directory_without_the_keys_of_the_shop_but_accepts_a_restored_key(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    applied: dict[str, Any] = {}

    def apply(directory: Path) -> None:
        monkeypatch.setattr(sys, "argv", ["deploy.kubernetes.secrets", str(directory)])
        secrets.main()
        applied.update({found["metadata"]["name"]: found for found in json.loads(capsys.readouterr().out)["items"]})

    def kubectl(_: Kubectl, *arguments: str) -> bytes:
        return json.dumps(applied["operator-secrets"]).encode() if applied and "get" in arguments else b""

    monkeypatch.setattr(Kubectl, "run", kubectl)
    apply(tmp_path / "shop")
    with pytest.raises(SystemExit, match="has other keys"):
        apply(tmp_path / "typo")
    assert capsys.readouterr().out == ""
    (tmp_path / "shop/secrets/order_id_key").write_text("from a backup")
    apply(tmp_path / "shop")


def test_the_secrets_can_be_printed_without_a_cluster(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def kubectl(*_: object) -> bytes:
        raise KubectlError("current-context is not set")

    monkeypatch.setattr(Kubectl, "run", kubectl)
    monkeypatch.setattr(sys, "argv", ["deploy.kubernetes.secrets", str(tmp_path)])
    secrets.main()
    output = capsys.readouterr()
    assert json.loads(output.out)["items"]
    assert "current-context is not set" in output.err
