"""No service listens beyond loopback, unless its peers are elsewhere or BIND_HOST says so."""

import pytest

from bookstore.back_office.config import BackOfficeConfig
from db_node.config import DatabaseConfig
from deploy.compose_file import ROOT
from fraud_detection.config import FraudDetectionConfig
from frontend.config import FrontendConfig
from orchestrator.config import OrchestratorConfig
from order_executor.config import ExecutorConfig
from order_queue.config import QueueConfig
from payment.config import PaymentConfig, PaymentNodeConfig
from suggestions.config import SuggestionsConfig
from transaction_verification.config import TransactionVerificationConfig
from utils.config import from_environment
from utils.raft.config import RaftConfig
from utils.two_phase_commit.io.process import ParticipantConfig

NODES = (RaftConfig, DatabaseConfig, QueueConfig, ExecutorConfig, PaymentNodeConfig)
OTHERS = (
    BackOfficeConfig,
    FraudDetectionConfig,
    FrontendConfig,
    OrchestratorConfig,
    ParticipantConfig,
    PaymentConfig,
    SuggestionsConfig,
    TransactionVerificationConfig,
)
ON_LOOPBACK = "a=127.0.0.1:1,b=127.0.0.1:2,c=127.0.0.1:3"


def bind_host(kind: type, peers: str = ON_LOOPBACK, **settings: str) -> str:
    node = {"NODE_ID": "a", "PORT": "1", "RAFT_PEERS": peers, "DB_NODE_ID": "a", "DB_PEERS": peers, "DATA_DIR": "/data"}
    callees = ("DB_NODES", "ORDER_QUEUE", "ORDER_EXECUTOR", "PAYMENT_SERVICE", "FRAUD_DETECTION", "SUGGESTIONS")
    addresses = dict.fromkeys((*callees, "TRANSACTION_VERIFICATION"), "elsewhere:1")
    secrets = {"ORDER_ID_KEY": "k" * 64, "DATABASE_URL": "postgresql://elsewhere"}
    host: str = from_environment(kind, node | addresses | secrets | settings).bind_host
    return host


@pytest.mark.parametrize("kind", [*NODES, *OTHERS])
def test_a_service_listens_on_loopback_unless_it_is_told_otherwise(kind: type) -> None:
    assert bind_host(kind) == "127.0.0.1"
    assert bind_host(kind, BIND_HOST="") == "127.0.0.1"
    assert bind_host(kind, BIND_HOST="0.0.0.0") == "0.0.0.0"


@pytest.mark.parametrize("kind", NODES)
def test_a_node_whose_peers_are_elsewhere_listens_on_every_interface(kind: type) -> None:
    assert bind_host(kind, "a:1,b:1,c:1") == "0.0.0.0"


@pytest.mark.parametrize(
    ("peers", "join", "host"),
    [
        ("a=localhost:1,b=localhost:2", "", "127.0.0.1"),
        ("a=127.0.0.2:1,b=127.0.0.3:1", "", "127.0.0.2"),
        ("a=[::1]:1,b=[::1]:2", "", "::1"),
        ("a=127.0.0.1:1", "127.0.0.1:2", "127.0.0.1"),
        ("a=127.0.0.1:1", "192.0.2.2:1", "0.0.0.0"),
        ("a=localhost:1,b=192.0.2.2:1", "", "0.0.0.0"),
    ],
)
def test_a_node_listens_where_its_peers_call_it(peers: str, join: str, host: str) -> None:
    assert bind_host(RaftConfig, peers, RAFT_JOIN=join) == host


def test_a_database_node_that_lists_only_its_peers_on_loopback_is_on_loopback_too() -> None:
    assert bind_host(DatabaseConfig, "b=127.0.0.1:2,c=127.0.0.1:3") == "127.0.0.1"
    assert bind_host(DatabaseConfig, "b:50052,c:50052") == "0.0.0.0"


def test_the_image_listens_on_every_interface_so_that_no_manifest_has_to_say_so() -> None:
    common_stage = (ROOT / "docker/services.Dockerfile").read_text().partition(" AS common\n")[2].partition("FROM ")[0]
    assert "BIND_HOST=0.0.0.0" in common_stage
