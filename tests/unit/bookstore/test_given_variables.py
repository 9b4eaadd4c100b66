"""`up` honours a variable, refuses it, or says that it ignores it."""

import os
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

import pytest

from bookstore.launcher import participants, reserved_variables
from bookstore.launcher.certificate_issuer import Certificates
from bookstore.launcher.lifecycle import CannotStart, claim
from bookstore.launcher.system import PORTS, processes
from utils.config import ConfigError, from_environment
from utils.identity.config import AuthorityConfig
from utils.identity.files import TlsFiles

LOYALTY = "loyalty=points.example:24620"


@pytest.fixture(autouse=True)
def _own_environment() -> Iterator[None]:
    with mock.patch.dict(os.environ):
        yield


def start(folder: Path, **variables: str) -> dict[str, dict[str, str]]:
    """Returns the environment that each process would get from a new terminal with these variables."""
    with mock.patch.dict(os.environ, variables), claim(folder, is_empty=False, on_free_ports=True, settings_file=None):
        specs = processes(folder, PORTS, "", {})
        certificates = Certificates(folder, specs)
        return {spec.name: dict(certificates.configure(spec).environment) for spec in specs}


def test_every_variable_that_the_launcher_sets_is_accounted_for(tmp_path: Path) -> None:
    os.environ.clear()
    own = {name for environment in start(tmp_path).values() for name in environment if not name.startswith("PYTHON")}
    honoured = {"SAMPLE_BOOKS", "CORS_ORIGINS", "SHOP_URL", "BACK_OFFICE_URL", "MUTUAL_TLS"}
    of_libraries = {"OPENBLAS_NUM_THREADS", "GRPC_VERBOSITY"}
    assert own - {*reserved_variables.REFUSED, *reserved_variables.IGNORED} == honoured | of_libraries


def test_the_users_choices_reach_the_services(tmp_path: Path) -> None:
    given = {"PARTICIPANTS": LOYALTY, "SAMPLE_BOOKS": "off", "OPENBLAS_NUM_THREADS": "2", "BIND_HOST": "127.0.0.1"}
    environments = start(tmp_path, **given, CORS_ORIGINS="https://app.example")
    assert given.items() <= environments["order_executor_1"].items()
    origins = environments["orchestrator"]["CORS_ORIGINS"].split(",")
    assert {"http://localhost:8080", "https://app.example"} <= set(origins)
    with pytest.raises(CannotStart, match="SAMPLE_BOOKS=off"):
        start(tmp_path, SAMPLE_BOOKS="on")


@pytest.mark.parametrize("name", ["FRAUD_DETECTION", "BIND_HOST", "FRAUD_KEY_FILE"])
def test_a_variable_that_cannot_be_honoured_is_refused(tmp_path: Path, name: str) -> None:
    with pytest.raises(ConfigError, match=name):
        start(tmp_path, **{name: "mine"})


def test_the_variables_of_another_cluster_are_named_and_reach_no_service(tmp_path: Path, capsys) -> None:
    environments = start(tmp_path, CLUSTER_ID="counter", RAFT_PEERS="counter_1=127.0.0.1:24101")
    assert not {"CLUSTER_ID", "RAFT_PEERS"} & environments["payment-service"].keys()
    assert "CLUSTER_ID" not in environments["order_queue_1"]
    assert "CLUSTER_ID, RAFT_PEERS" in capsys.readouterr().err


def test_a_participant_stays_until_the_variable_is_empty(tmp_path: Path) -> None:
    start(tmp_path, PARTICIPANTS=LOYALTY)
    assert start(tmp_path)["order_executor_1"]["PARTICIPANTS"] == LOYALTY
    start(tmp_path, PARTICIPANTS="")
    assert "PARTICIPANTS" not in start(tmp_path)["order_executor_1"]


def test_a_restored_shop_does_not_start_without_its_participant(tmp_path: Path) -> None:
    participants.remember_restored(tmp_path, ["loyalty"])
    with pytest.raises(ConfigError, match="PARTICIPANTS=loyalty="):
        start(tmp_path)


@pytest.mark.parametrize(
    "text", ["operator=a:1", "Secrets=a:1", "order_queue_5=a:1", "../loyalty=a:1", "loyalty=a", "loyalty"]
)
def test_a_malformed_participant_is_refused_and_not_remembered(tmp_path: Path, text: str) -> None:
    with pytest.raises(ConfigError, match="PARTICIPANTS"):
        start(tmp_path, PARTICIPANTS=text)
    assert participants.remembered(tmp_path) == {}


def test_a_participant_gets_a_certificate_for_its_host(tmp_path: Path) -> None:
    start(tmp_path, PARTICIPANTS=LOYALTY)
    Certificates(tmp_path, []).issue()
    certificate = TlsFiles(tmp_path / "identity/loyalty").current().certificate
    assert certificate.identity.uri == "spiffe://bookstore/participant/loyalty"
    assert "points.example" in certificate.hosts


def test_the_authority_gives_no_participant_the_folder_of_another_process() -> None:
    settings = {"AUTHORITY_DIR": "a", "GRANTED_DIR": "b", "IDENTITIES": "operator/operator"}
    config = from_environment(AuthorityConfig, settings | {"PARTICIPANTS": LOYALTY})
    assert [owner.identity.service for owner in config.owners] == ["operator", "participant"]
    with pytest.raises(ConfigError, match="operator"):
        _ = from_environment(AuthorityConfig, settings | {"PARTICIPANTS": "operator=a:1"}).owners
