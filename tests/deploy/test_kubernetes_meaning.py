"""The manifests agree with the code and docker-compose.yaml, and every name in them resolves."""

import dataclasses
import importlib.util
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml
from platformdirs.unix import Unix

import bookstore.back_office.config
import db_node.config
import fraud_detection.config
import orchestrator.config
import order_executor.config
import order_queue.config
import payment.config
import suggestions.config
import transaction_verification.config
from bookstore.backup.contents import KEYS
from bookstore.shop.extensions.order_executor.config import BillsConfig
from deploy.compose_file import ROOT, processes, with_defaults
from deploy.kubernetes.certificates import TLS_SECRETS
from deploy.kubernetes.secrets import secrets
from deploy.secret_files import SecretFiles
from tests.deploy.manifests import BASE, CLUSTERS, OVERLAYS, VERIFICATION_SERVICES, Pod, of_kind, pods
from utils.config import from_environment


@dataclasses.dataclass(frozen=True, kw_only=True)
class ShopExecutorConfig(order_executor.config.ExecutorConfig, BillsConfig):
    """All settings that an executor reads."""


CONFIGURATIONS: Mapping[str, type[Any]] = {
    "order-queue": order_queue.config.QueueConfig,
    "order-executor": ShopExecutorConfig,
    "db-node": db_node.config.DatabaseConfig,
    "payment": payment.config.PaymentNodeConfig,
    "orchestrator": orchestrator.config.OrchestratorConfig,
    "transaction-verification": transaction_verification.config.TransactionVerificationConfig,
    "fraud-detection": fraud_detection.config.FraudDetectionConfig,
    "suggestions": suggestions.config.SuggestionsConfig,
    "back-office": bookstore.back_office.config.BackOfficeConfig,
}
COMPOSE = yaml.safe_load((ROOT / "docker-compose.yaml").read_text())["services"]
everywhere = pytest.mark.parametrize("directory", [BASE, *OVERLAYS], ids=lambda path: path.name)


def ours(directory: Path) -> Iterator[Pod]:
    """Yields each pod that runs one of this project's services."""
    return (pod for pod in pods(directory) if pod.workload in CONFIGURATIONS)


def in_compose(pod: Pod) -> dict[str, Any]:
    """Returns the service of docker-compose.yaml that corresponds to the pod."""
    name = "payment-service" if pod.workload == "payment" else pod.environment.get("NODE_ID", pod.workload)
    return dict(COMPOSE[name])


@everywhere
def test_every_process_has_a_pod(directory: Path) -> None:
    assert {in_compose(pod)["environment"]["NODE_ID"] for pod in ours(directory)} == {
        process.node_id for process in processes()
    }
    assert {pod.workload for pod in pods(directory)} == {
        *CONFIGURATIONS, "frontend", "postgres", "authority", "operator", "backups",
    }  # fmt: skip
    for pod in ours(directory):
        assert pod.command == in_compose(pod)["command"].split()
        assert importlib.util.find_spec(f"{pod.command[-1]}.__main__") is not None


# The settings of each process, with defaults.


def configuration(kind: type[Any], environment: Mapping[str, str]) -> dict[str, Any]:
    known = {name: value for name, value in environment.items() if not name.endswith("_FILE")}
    files = {name.removesuffix("_FILE") for name in environment if name.endswith("_FILE")}
    # The files of these two optional secrets are empty by default.
    known |= dict.fromkeys(files - {"STRIPE_SECRET_KEY", "SMTP_URL"}, "0" * 32)
    from_image = {"BIND_HOST": "0.0.0.0"}
    return dataclasses.asdict(from_environment(kind, from_image | known))


def compose_environment(pod: Pod) -> dict[str, str]:
    """Returns the environment from docker-compose.yaml, with the addresses of Kubernetes."""
    addresses = {f"{node.environment['NODE_ID']}:": f"{node.host}:" for node in ours(BASE) if node.host}
    addresses |= {f"{name.replace('-', '_')}:": f"dns:///{name}:" for name in VERIFICATION_SERVICES}
    addresses["payment-service:50053"] = ",".join(f"payment-{number}.payment:50053" for number in (1, 2, 3))
    pattern = re.compile("|".join(addresses))
    return {
        name: pattern.sub(lambda found: addresses[found[0]], with_defaults(str(value)))
        for name, value in in_compose(pod)["environment"].items()
    }


# The settings that may differ from docker-compose.yaml.
DIFFERENCES = {
    # All pods of a StatefulSet share one configuration.
    "db-node": {"role"},
    # A load balancer can make all customers appear to come from one address. Like the back office's own URL, the
    # one in the owner's email comes from the overlay.
    "orchestrator": {"http_threads_per_address", "back_office_url"},
    "payment": {"node_id"},
    "back-office": {"state", "url", "shop_url"},
}


@everywhere
def test_each_process_has_the_same_settings_as_in_compose(directory: Path) -> None:
    public = {"cors_origins", "shop_url", "trusted_proxies"} if directory != BASE else set()
    for pod in ours(directory):
        kind = CONFIGURATIONS[pod.workload]
        there = configuration(kind, pod.environment)
        # Compose runs payment as a single process.
        here = configuration(
            payment.config.PaymentConfig if pod.workload == "payment" else kind, compose_environment(pod)
        )
        different = {name for name in here if there[name] != here[name]}
        assert different <= {*public, *DIFFERENCES.get(pod.workload, ())}, pod.workload
        assert pod.environment["SAMPLE_BOOKS"] == compose_environment(pod)["SAMPLE_BOOKS"]


@everywhere
@pytest.mark.parametrize("workload", ["operator", "backups"])
def test_the_command_finds_the_shop_and_its_keys_without_options(
    directory: Path, workload: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    (pod,) = (pod for pod in pods(directory) if pod.workload == workload)
    own = {"TLS_DIR", "MUTUAL_TLS", "HEALTH_PORT", "BACKUP_DIR_ON_HOST"}
    expected = {name: value for name, value in compose_environment(pod).items() if "OTEL" not in name}
    assert {name for name in expected if pod.environment.get(name) != expected[name]} <= own
    monkeypatch.setenv("XDG_DATA_HOME", pod.environment["XDG_DATA_HOME"])
    data_directory = Unix("bookstore").user_data_path
    mounts = {mount["mountPath"]: mount["name"] for mount in pod.container["volumeMounts"]}
    assert {mounts[str((data_directory / key).parent)] for key in KEYS} == {"secrets"}
    assert pod.container["workingDir"] in mounts


def test_backups_have_the_same_schedule_as_in_compose_but_in_any_mode() -> None:
    (pod,) = (pod for pod in pods(BASE) if pod.workload == "backups")
    # The volume has no files of an owner's schedule, so the pod needs no name of its own for its files.
    command = with_defaults(in_compose(pod)["command"]).replace("live.backup", "shop.backup")
    assert list(pod.command) == ["bookstore", *command.replace("--when live", "--when always").split()]


@everywhere
def test_each_container_has_the_same_limits_and_secrets_as_in_compose(directory: Path) -> None:
    for pod in pods(directory):
        service = in_compose(pod)
        limits, requests = (pod.container["resources"][kind] for kind in ("limits", "requests"))
        # A node of the payment cluster has a Raft log in memory, like an executor.
        memory = COMPOSE["order_executor_1"]["mem_limit"] if pod.workload == "payment" else service["mem_limit"]
        assert limits["memory"] == f"{memory}i".replace("mi", "Mi"), pod.workload
        assert float(limits["cpu"]) == service["cpus"]
        assert pod.container["image"].rpartition("/")[2].partition(":")[0] == with_defaults(service["image"])
        assert _bytes(requests["memory"]) < _bytes(limits["memory"])
        assert {name for name in pod.environment if name.endswith("_FILE")} == {
            name for name in service["environment"] if name.endswith("_FILE") and name != "RECORDING_FILE"
        }


def _bytes(quantity: str) -> int:
    return int(quantity.removesuffix("Mi")) * 1024**2


# Host names and selectors.


def reachable(directory: Path) -> set[str]:
    """Returns every host:port that cluster DNS provides: one per Service, or one per pod for a headless Service."""
    found = set()
    for name, service in of_kind(directory, "Service").items():
        selected = [pod for pod in pods(directory) if pod.selected_by({"matchLabels": service["spec"]["selector"]})]
        for port in service["spec"]["ports"]:
            ends = [pod for pod in selected if port["targetPort"] in pod.ports]
            assert ends, f"{name}:{port['port']} leads to no pod"
            if service["spec"].get("clusterIP") != "None":
                found.add(f"{name}:{port['port']}")
                continue
            assert {pod.ports[port["targetPort"]] for pod in ends} == {port["port"]}, f"{name} translates no ports"
            found |= {f"{name}:{port['port']}", *(f"{pod.host}:{port['port']}" for pod in ends)}
    return found


@everywhere
def test_every_address_leads_to_a_pod_or_service(directory: Path) -> None:
    known = reachable(directory)
    named = {
        address
        for pod in pods(directory)
        for name, value in pod.environment.items()
        if name not in {"CORS_ORIGINS", "SHOP_URL", "GOOGLE_API_BASE_URL"}
        for address in re.findall(r"[\w.-]+:\d+", value)
    }
    assert len(named) > 10
    assert named <= known


@everywhere
def test_the_address_that_nginx_forwards_to_leads_to_the_orchestrator(directory: Path) -> None:
    (address,) = re.findall(r"set \\\$orchestrator (\S+);", (ROOT / "docker/frontend.sh").read_text())
    assert address.replace("$domain", "") in reachable(directory)


@everywhere
def test_the_page_and_the_orchestrator_have_one_address(directory: Path) -> None:
    shop = of_kind(directory, "Service")["shop"]["spec"]
    ends = {
        port["port"]: {pod.workload for pod in pods(directory) if port["targetPort"] in pod.ports}
        for port in shop["ports"]
    }
    assert ends == {8080: {"frontend"}, 8081: {"orchestrator"}}


@everywhere
def test_peers_are_the_pods_of_their_set(directory: Path) -> None:
    for cluster in CLUSTERS:
        members = [pod for pod in pods(directory) if pod.workload == cluster]
        assert len(members) == 3
        for pod in members:
            config = configuration(CONFIGURATIONS[cluster], pod.environment)
            peers = {member.environment["NODE_ID"]: f"{member.host}:{config['port']}" for member in members}
            assert config["peers"] == peers
            assert config["join"] == ()


@everywhere
def test_selectors_match(directory: Path) -> None:
    for name, workload in of_kind(directory, "StatefulSet", "Deployment").items():
        spec = workload["spec"]
        labels = spec["template"]["metadata"]["labels"]
        assert spec["selector"]["matchLabels"] == {"app": name}
        assert labels["app"] == name
        if workload["kind"] == "StatefulSet":
            assert spec["serviceName"] in of_kind(directory, "Service")
    for name, budget in of_kind(directory, "PodDisruptionBudget").items():
        assert (budget["spec"]["maxUnavailable"], budget["spec"]["unhealthyPodEvictionPolicy"]) == (1, "AlwaysAllow")
        assert {pod.workload for pod in pods(directory) if pod.selected_by(budget["spec"]["selector"])} == {name}


# Secrets, certificates and pod security.


@pytest.fixture(scope="module")
def made(tmp_path_factory: pytest.TempPathFactory) -> tuple[SecretFiles, dict[str, dict[str, bytes]]]:
    """Returns what `python -m deploy.kubernetes.secrets` creates."""
    files = SecretFiles(tmp_path_factory.mktemp("secrets"))
    files.make([])
    return files, secrets(files)


@everywhere
def test_the_command_or_the_authority_creates_each_mounted_secret(
    directory: Path, made: tuple[SecretFiles, Any]
) -> None:
    keys = {name: set(files) for name, files in made[1].items()} | {
        name: {f"{prefix}{file}.pem" for prefix in owners for file in ("ca", "cert", "key")}
        for name, owners in TLS_SECRETS.items()
    }
    named = set()
    for pod in pods(directory):
        mounted: dict[str, set[str]] = {}
        volumes = {volume["name"]: volume for volume in pod.spec["volumes"]}
        claims = (
            of_kind(directory, "StatefulSet").get(pod.workload, {"spec": {}})["spec"].get("volumeClaimTemplates", ())
        )
        for mount in pod.container["volumeMounts"]:
            volume = volumes.get(mount["name"])
            assert volume or mount["name"] in {claim["metadata"]["name"] for claim in claims}
            if volume is None or "secret" not in volume:
                continue
            name = volume["secret"]["secretName"]
            named.add(name)
            assert mount["readOnly"] is True
            items = volume["secret"].get("items") or [{"key": key, "path": key} for key in keys[name]]
            assert {item["key"] for item in items} == keys[name]
            mounted[mount["mountPath"]] = {f"{mount['mountPath']}/{item['path']}" for item in items}
        assert volumes.keys() <= {mount["name"] for mount in pod.container["volumeMounts"]}, (
            "a volume that nobody mounts"
        )
        files = set().union(*mounted.values())
        assert {value for name, value in pod.environment.items() if name.endswith("_FILE")} <= files
        if "TLS_DIR" in pod.environment:
            assert {f"{pod.environment['TLS_DIR']}/{name}.pem" for name in ("ca", "cert", "key")} <= files
    assert named == keys.keys()


@everywhere
def test_certificates_name_the_hosts_that_are_called(directory: Path) -> None:
    for pod in ours(directory):
        node_id = pod.environment["NODE_ID"]
        (volume,) = (volume for volume in pod.spec["volumes"] if volume["name"] == "tls")
        owner = TLS_SECRETS[volume["secret"]["secretName"]][f"{node_id}." if pod.host else ""]
        assert (owner.identity.service, owner.identity.node_id) == (pod.workload.replace("-", "_"), node_id)
        assert (pod.host or pod.workload) in owner.hosts


def test_secrets_are_kept_when_they_are_made_again(made: tuple[SecretFiles, Any]) -> None:
    made[0].make([])
    assert secrets(made[0]) == made[1]


@everywhere
def test_every_pod_is_restricted(directory: Path) -> None:
    """Every pod meets the "restricted" Pod Security Standard and is as locked down as its Compose container."""
    for pod in pods(directory):
        context = pod.spec["securityContext"]
        assert context["runAsNonRoot"] is True
        assert context["runAsUser"] > 0
        assert context["seccompProfile"] == {"type": "RuntimeDefault"}
        assert pod.spec["automountServiceAccountToken"] is False
        assert pod.spec["enableServiceLinks"] is False
        assert not pod.spec.keys() & {"hostNetwork", "hostPID", "hostIPC", "initContainers"}
        assert pod.container["securityContext"] == {
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True,
            "capabilities": {"drop": ["ALL"]},
        }
        kinds = {"secret", "emptyDir", "persistentVolumeClaim", *(["projected"] if pod.workload == "authority" else [])}
        assert all(volume.keys() & kinds for volume in pod.spec["volumes"])
        assert "hostPort" not in str(pod.container.get("ports"))


def test_pods_run_as_the_users_of_their_images() -> None:
    assert "useradd --system --uid 10001 bookstore" in (ROOT / "docker/services.Dockerfile").read_text()
    assert "useradd --system --uid 10001 bookstore" in (ROOT / "docker/frontend.Dockerfile").read_text()
    assert {pod.spec["securityContext"]["runAsUser"] for pod in pods(BASE) if pod.workload != "postgres"} == {10001}
    (postgres,) = (pod.spec["securityContext"] for pod in pods(BASE) if pod.workload == "postgres")
    uid, gid = postgres["runAsUser"], postgres["runAsGroup"]
    assert postgres["fsGroup"] == gid
    made = (ROOT / "docker/postgres.Dockerfile").read_text()
    assert f"groupadd --system --gid {gid} postgres" in made
    assert f"useradd --system --uid {uid} --gid {gid} " in made
