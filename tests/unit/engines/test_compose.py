"""Tests docker/etcd.yaml: every node with a replicated log uses etcd, and no other service can reach etcd."""

from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).resolve().parents[3]
WITH_A_LOG = {f"python -m {module}" for module in ("order_queue", "order_executor", "db_node")}


def services(file: str) -> dict[str, Any]:
    described: dict[str, Any] = yaml.safe_load((ROOT / file).read_text())["services"]
    return described


def test_all_nodes_with_a_log_are_on_etcd_and_only_they_reach_it() -> None:
    usual, added = services("docker-compose.yaml"), services("docker/etcd.yaml")
    # Skip the executor that has a Compose profile, because it runs only with Bully elections, which need no log.
    nodes = {
        name for name, service in usual.items() if service.get("command") in WITH_A_LOG and "profiles" not in service
    }
    members = added.keys() - usual.keys()
    assert added.keys() == nodes | members
    endpoints = {f"{member}:2379" for member in members}
    for name in nodes:
        settings = added[name]["environment"]
        assert [settings[setting] for setting in ("STORE", "QUEUE", "EXECUTOR_ELECTION")] == ["etcd"] * 3
        assert set(settings["ETCD_ENDPOINTS"].split(",")) == endpoints
    assert all("etcd" not in service.get("networks", []) for service in usual.values())


def test_etcd_members_list_each_other_and_are_hardened_like_other_containers() -> None:
    usual, added = services("docker-compose.yaml"), services("docker/etcd.yaml")
    members = {name: service for name, service in added.items() if name not in usual}
    identities = usual["authority"]["environment"]["IDENTITIES"].split()
    for name, member in members.items():
        environment = member["environment"]
        assert environment["MEMBERS"].split() == list(members)
        assert environment["NODE_ID"] == name
        assert member["volumes"] == [f"{name}:/data", f"{name}_identity:/run/identity:ro"]
        assert f"etcd/{name}" in identities
        assert f"{name}_identity:/granted/{name}" in usual["authority"]["volumes"]
        assert member["networks"] == ["etcd"]
        for bound in ("read_only", "cap_drop", "security_opt", "pids_limit", "init", "restart", "stop_grace_period"):
            assert member[bound] == usual["order_queue_1"][bound], bound
