"""The Swarm stack uses the same settings as docker-compose.yaml."""

import copy
from pathlib import Path
from typing import Any

import pytest

from deploy.compose_file import etcd_members, processes, read_compose
from deploy.secret_files import SecretFiles
from deploy.swarm import stack as stack_module
from deploy.swarm.stack import stack, waves
from utils.identity.distribution import CertificateOwner

Described = dict[str, Any]
CLUSTERS = ("order_queue_", "order_executor_", "db-node")


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> SecretFiles:
    files = SecretFiles(tmp_path_factory.mktemp("authority"))
    ours = [f"{process.module}/{process.node_id}" for process in processes()]
    files.make(map(CertificateOwner.parse, [*ours, *(f"etcd/{name}" for name in etcd_members())]))
    return files


@pytest.fixture(scope="module")
def described(files: SecretFiles) -> Described:
    return stack(files, "registry.example.org/{}:7")


def test_every_process_is_a_service(described: Described) -> None:
    assert described["services"].keys() == {
        *(process.service for process in processes()), "postgres", "frontend",
    }  # fmt: skip


def test_settings_of_compose_are_copied(described: Described) -> None:
    compose = read_compose()
    for name, service in described["services"].items():
        source = compose["services"][name]
        for key in ("command", "networks", "init", "read_only", "cap_drop", "stop_grace_period", "logging"):
            assert service.get(key) == source.get(key), f"{key} of {name}"
        assert service.get("environment") == source.get("environment"), name
        limits = service["deploy"]["resources"]["limits"]
        assert limits["memory"] == source["mem_limit"]
        assert limits["pids"] == source["pids_limit"]
        assert service["image"] == f"registry.example.org/{source['image']}:7"
    assert {name: bool(network.get("internal")) for name, network in described["networks"].items()} == {
        name: bool((network or {}).get("internal")) for name, network in compose["networks"].items()
    }


@pytest.mark.parametrize("without_tls", ["frontend", "postgres"])
def test_the_networks_of_a_service_without_tls_are_encrypted(described: Described, without_tls: str) -> None:
    networks = described["services"][without_tls]["networks"]
    assert networks
    for name in networks:
        assert described["networks"][name].get("driver_opts") == {"encrypted": "true"}, name


def test_an_unknown_key_of_the_compose_file_is_an_error(files: SecretFiles, monkeypatch: pytest.MonkeyPatch) -> None:
    compose = copy.deepcopy(read_compose())
    compose["services"]["order_queue_1"]["devices"] = ["/dev/kvm"]
    monkeypatch.setattr(stack_module, "read_compose", lambda **_: compose)
    with pytest.raises(ValueError, match="devices"):
        stack(files)


def test_a_node_stays_where_its_volume_is(described: Described) -> None:
    for name, service in described["services"].items():
        on_disk = [volume["target"] for volume in service["volumes"] if volume["type"] == "volume"]
        assert on_disk in ([], ["/data"])
        constraints = service["deploy"].get("placement", {}).get("constraints", [])
        number = name[-1] if name.startswith(CLUSTERS) else "1"
        assert constraints == ([f"node.labels.bookstore.{number} == true"] if on_disk else []), name


def test_every_node_recovers_from_its_peers(described: Described) -> None:
    nodes = [service for name, service in described["services"].items() if name.startswith(CLUSTERS)]
    assert [node["environment"]["RAFT_RECOVERY"] for node in nodes] == ["on"] * 9


def test_one_node_of_a_cluster_changes_at_a_time(described: Described) -> None:
    in_order = waves(list(described["services"]))
    assert sorted(name for wave in in_order for name in wave) == sorted(described["services"])
    for wave in in_order:
        for cluster in CLUSTERS:
            assert sum(name.startswith(cluster) for name in wave) <= 1
    assert in_order[-1] == ["orchestrator", "frontend"]


def test_only_the_page_and_the_orchestrator_are_published(described: Described) -> None:
    published = {name: service["ports"] for name, service in described["services"].items() if service["ports"]}
    assert {name: [port["published"] for port in ports] for name, ports in published.items()} == {
        "frontend": [8080],
        "orchestrator": [8081],
    }


def test_the_back_office_can_email_faults_from_any_machine(described: Described) -> None:
    back_office = described["services"]["back_office"]
    assert back_office["environment"]["SMTP_URL_FILE"] == "/run/secrets/smtp_url"
    assert "smtp_url" in {secret["target"] for secret in back_office["secrets"]}
    assert back_office["environment"]["BACK_OFFICE_STATE"] == "database"
    assert "placement" not in back_office["deploy"]


def test_each_service_has_only_its_own_secrets(described: Described) -> None:
    for process in processes():
        sources = {secret["source"] for secret in described["services"][process.service]["secrets"]}
        assert {f"{process.node_id}.{name}.pem" for name in ("ca", "cert", "key")} <= sources
        owners = {source.split(".")[0] for source in sources}
        assert owners <= {process.node_id, process.module}
    assert described["services"]["frontend"]["secrets"] == []
    for secret in described["secrets"].values():
        assert Path(secret["file"]).stat().st_size > 0
        assert len(secret["name"]) <= 64


def test_a_secret_with_new_content_gets_a_new_name(files: SecretFiles, described: Described) -> None:
    key, _ = files.granted("orchestrator")
    before = key.read_bytes()
    try:
        key.chmod(0o600)
        key.write_bytes(b"another")
        changed = stack(files)
    finally:
        key.write_bytes(before)
    different = {
        name for name in described["secrets"] if changed["secrets"][name]["name"] != described["secrets"][name]["name"]
    }
    assert different == {"orchestrator.order_id_key"}


def test_health_checks_do_not_wait_for_a_leader(described: Described) -> None:
    """Swarm gives an unhealthy task no DNS name, and without DNS names the nodes could not elect a leader."""
    for name, service in described["services"].items():
        test = " ".join(service["healthcheck"]["test"])
        assert "readyz" not in test, name
        assert "utils.health_check" not in test, name


def test_with_etcd_its_members_are_on_three_machines_and_every_node_uses_them(files: SecretFiles) -> None:
    usual, on_etcd = stack(files), stack(files, on_etcd=True)
    members = on_etcd["services"].keys() - usual["services"].keys()
    assert members == {"etcd_1", "etcd_2", "etcd_3"}
    for member in members:
        service = on_etcd["services"][member]
        assert service["deploy"]["placement"]["constraints"] == [f"node.labels.bookstore.{member[-1]} == true"]
        assert service["networks"] == ["etcd"]
        assert {"type": "volume", "source": member, "target": "/data"} in service["volumes"]
        assert {secret["source"] for secret in service["secrets"]} == {
            f"{member}.{name}.pem" for name in ("ca", "cert", "key")
        }
    assert on_etcd["networks"]["etcd"]["internal"]
    for name in usual["services"]:
        service, before = on_etcd["services"][name], usual["services"][name]
        if name.startswith(CLUSTERS):
            assert service["environment"]["ETCD_ENDPOINTS"] == "etcd_1:2379,etcd_2:2379,etcd_3:2379"
            assert service["networks"] == [*before["networks"], "etcd"]
            assert service["deploy"] == before["deploy"]
        else:
            assert service == before


def test_nothing_records_for_the_lab(described: Described) -> None:
    assert "recording" not in str(described).lower()
