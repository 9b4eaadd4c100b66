"""Container hardening: privileges, resource limits, secrets and network isolation."""

from typing import Any

import pytest
import yaml

from tests.deploy.compose.containment_rules import AUTHORITY, RULES, _writable
from tests.support.compose import ROOT, Compose, docker

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]

# These one-shot containers run as root, with few capabilities and no network.
MAKE_SECRETS = ("secrets", "certificates")
# The chaos container exists only for tests.
CHAOS = "chaos"
# The scheduled backups switch to the owner of the host's folder, and may read every key.
BACKUPS = "backups"


@pytest.fixture(scope="module")
def containers(compose: Compose) -> dict[str, dict[str, Any]]:
    """The `docker inspect` output of each long-running production container, by service."""
    running = compose.inspect()
    described = yaml.safe_load((ROOT / "docker-compose.yaml").read_bytes())["services"]
    assert running.keys() == {CHAOS, *(name for name, service in described.items() if "profiles" not in service)}
    for name in (*MAKE_SECRETS, CHAOS, BACKUPS):
        del running[name]
    return running


@pytest.mark.parametrize("rule", RULES)
def test_every_container_follows_the_rule(containers: dict[str, dict[str, Any]], rule: str) -> None:
    assert [name for name, container in containers.items() if not RULES[rule](container)] == []


def test_the_backups_break_only_the_rules_that_the_hosts_folder_needs(compose: Compose) -> None:
    container = compose.inspect()[BACKUPS]
    assert container["Config"].get("Healthcheck") is None
    assert [rule for rule, holds in RULES.items() if "health check" not in rule and not holds(container)] == [
        "only its own data and the lab's volumes are written",
        "no capability is left",
        "it is not root",
    ]
    assert _writable(container) == {"/backups"}
    added = {name.removeprefix("CAP_") for name in container["HostConfig"]["CapAdd"]}
    assert added == {"DAC_OVERRIDE", "SETGID", "SETUID"}


def test_nothing_is_published_beyond_loopback(containers: dict[str, dict[str, Any]]) -> None:
    public = {
        binding["HostPort"]
        for container in containers.values()
        for bindings in (container["NetworkSettings"]["Ports"] or {}).values()
        for binding in bindings or []
        if binding["HostIp"] != "127.0.0.1"
    }
    assert public == set()


SECRETS = {
    "orchestrator": {"order_id_key", "smtp_url"},
    "payment-service": {"stripe_secret_key"},
    "fraud_detection": {"fraud_key", "google_api_key"},
    "suggestions": {"database_url", "google_api_key"},
    "order_queue_1": {"database_url", "text_key", "old_text_key"},
    "order_queue_2": {"database_url", "text_key", "old_text_key"},
    "order_queue_3": {"database_url", "text_key", "old_text_key"},
    "postgres": {"postgres_password"},
    "back_office": {"order_id_key", "smtp_url"},
}


def test_each_service_has_only_its_own_secrets(compose: Compose, containers: dict[str, dict[str, Any]]) -> None:
    for service in containers:
        listing = compose("exec", "-T", service, "bash", "-c", "ls /run/secrets 2>/dev/null || true")
        assert set(listing.split()) == SECRETS.get(service, set()), service


LISTENING = {
    "frontend": 80,
    "orchestrator": 5000,
    "transaction_verification": 50052,
    "fraud_detection": 50051,
    "suggestions": 50053,
    "order_queue_1": 50054,
    "order_executor_1": 50051,
    "db-node1": 50052,
    "payment-service": 50053,
    "postgres": 5432,
}
CALLS_NOBODY = {"frontend", "postgres", AUTHORITY}


def test_each_service_has_a_certificate_of_its_own(compose: Compose, containers: dict[str, dict[str, Any]]) -> None:
    for service in containers:
        listing = compose("exec", "-T", service, "bash", "-c", "ls /run/identity 2>/dev/null || true").split()
        if service in CALLS_NOBODY:
            assert listing == [], service
            continue
        assert listing == ["ca.pem", "cert.pem", "key.pem"], service
        named = compose("exec", "-T", service, "python", "-m", "utils.identity", "show", "/run/identity")
        assert f"/{service}, at " in named
        mode = compose("exec", "-T", service, "stat", "--format", "%a %U", "/run/identity/key.pem")
        assert mode.split() == ["600", "bookstore"], service


def test_the_authority_has_no_network_and_does_not_share_its_key(containers: dict[str, dict[str, Any]]) -> None:
    assert list(containers[AUTHORITY]["NetworkSettings"]["Networks"]) == ["none"]
    others = {mount["Name"] for name, it in containers.items() if name != AUTHORITY for mount in it["Mounts"]}
    (key,) = [mount["Name"] for mount in containers[AUTHORITY]["Mounts"] if mount["Destination"] == "/data"]
    assert key not in others


_VERIFICATION_SERVICES = {"transaction_verification", "fraud_detection", "suggestions"}
_CORE = {"order_queue_1", "order_executor_1", "db-node1"}
REACHED = {
    "frontend": {"orchestrator"},
    "orchestrator": {"frontend", *_VERIFICATION_SERVICES, *_CORE, "payment-service"},
    "transaction_verification": {"orchestrator", *_VERIFICATION_SERVICES},
    "fraud_detection": {"orchestrator", *_VERIFICATION_SERVICES},
    "suggestions": {"orchestrator", *_VERIFICATION_SERVICES, "postgres", "db-node1"},
    "order_queue_1": {"orchestrator", *_CORE, "postgres"},
    "order_executor_1": {"orchestrator", *_CORE, "payment-service"},
    "db-node1": {"orchestrator", *_CORE, "suggestions"},
    "payment-service": {"orchestrator", "order_executor_1"},
    "postgres": {"order_queue_1", "suggestions"},
}
TRY = 'for at in {}; do timeout 5 bash -c "exec 3<>/dev/tcp/${{at/:/\\/}}" 2>/dev/null && echo $at & done; wait'


def test_each_service_reaches_only_the_services_in_its_networks(
    compose: Compose, containers: dict[str, dict[str, Any]]
) -> None:
    names = {f"{service}:{port}": service for service, port in LISTENING.items()}
    addresses = {
        f"{network['IPAddress']}:{port}": service
        for service, port in LISTENING.items()
        for network in containers[service]["NetworkSettings"]["Networks"].values()
    }
    for targets in (names, addresses):
        reached = {
            service: {
                targets[at]
                for at in compose("exec", "-T", service, "bash", "-c", TRY.format(" ".join(targets))).split()
                if targets[at] != service
            }
            for service in LISTENING
        }
        assert reached == {service: others - {service} for service, others in REACHED.items()}


# This script runs in a container that has our image but none of our secrets.
LOG_IN = """
import psycopg, sys
try:
    psycopg.connect(host="postgres", user="bookstore", dbname="postgres", password=sys.argv[1], connect_timeout=10)
except psycopg.OperationalError as error:
    print(error)
"""


def test_postgres_requires_the_password(containers: dict[str, dict[str, Any]]) -> None:
    for network in containers["postgres"]["NetworkSettings"]["Networks"]:
        for password, refusal in (("", "no password supplied"), ("bookstore", "password authentication failed")):
            command = ("python", "-c", LOG_IN, password)
            assert refusal in docker("run", "--rm", "--network", network, "bookstore-services", *command)


def test_postgres_has_no_way_out_and_payment_has_one_of_its_own(containers: dict[str, dict[str, Any]]) -> None:
    networks = {name: it["NetworkSettings"]["Networks"].keys() for name, it in containers.items()}
    private = networks["payment-service"] | networks["postgres"]
    assert len(private) == 4
    (way_out,) = (
        name for name in private if docker("network", "inspect", "--format", "{{.Internal}}", name).strip() != "true"
    )
    assert [name for name in containers if way_out in networks[name]] == ["payment-service"]
    assert not containers["payment-service"]["HostConfig"]["PortBindings"]
