"""The Compose deployment approves orders, and loses none when containers are stopped or killed."""

import json
import re
import subprocess
import sys
from collections import Counter
from datetime import UTC, datetime
from itertools import pairwise
from pathlib import Path

import pytest

from benchmarks.drive import TITLES
from tests.deploy.compose.customers import CLIENTS, DB_NODES, PLENTY, bookstore, checkout, customers, stock
from tests.support.compose import BUILD_TIMEOUT_S, ORCHESTRATOR_URL, ROOT, Compose, docker, docker_logs, is_ready
from tests.support.waiting import eventually

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]

ORDER_QUEUE = "127.0.0.1:16071,127.0.0.1:16072,127.0.0.1:16073"

LARGEST_DIFFERENCE = """
from suggestions.model import fetch
from suggestions.query_encoder import open_encoder

texts = ["Dune by Frank Herbert. A desert planet.", "naïve café 東京", "", "word " * 300]
ours, theirs = (open_encoder(kind, fetch()).encode(texts) for kind in ("numpy", "sentence-transformers"))
print(max(abs(a - b) for left, right in zip(ours, theirs, strict=True) for a, b in zip(left, right, strict=True)))
"""


def test_the_smoke_tests_pass(compose: Compose) -> None:
    subprocess.run([sys.executable, "-m", "pytest", "--base-url", ORCHESTRATOR_URL], cwd=ROOT, check=True)


def test_the_start_says_where_the_shop_is_and_logs_no_warning(compose: Compose) -> None:
    assert compose.start_log.count("The shop is ready: open http://localhost:8080") == 1
    assert any(line.startswith("Back office: http://localhost:8083/office/") for line in compose.start_log)
    assert any(line.startswith("Lab, to watch an election: http://localhost:8082/") for line in compose.start_log)
    # These are PostgreSQL's levels.
    assert [line for line in compose.start_log if re.search(r"\b(WARNING|ERROR|FATAL|PANIC): ", line)] == []
    entries = [json.loads(line) for line in compose.start_log if line.startswith("{")]
    assert [entry for entry in entries if entry["level"] != "info"] == []
    assert any(entry.get("role") == "leader" for entry in entries)
    for node in {entry["node_id"] for entry in entries}:
        own = [entry for entry in entries if entry["node_id"] == node]
        assert sum(entry["event"] == "waiting for peers to start" for entry in own) <= 1, node
        roles = [entry["role"] for entry in own if "role" in entry]
        assert ("pre-candidate", "pre-candidate") not in pairwise(roles), node


def test_a_detached_start_returns_when_the_shop_is_ready(compose: Compose) -> None:
    assert compose.health_after_up == "healthy"


def test_a_second_build_changes_no_image_and_no_setting(compose: Compose) -> None:
    """Either change would recreate containers. Compose 2.38 also recreates them for a label that it has left out."""

    def images_and_settings() -> dict[str, tuple[str, str]]:
        return {
            service: (container["Image"], container["Config"]["Labels"]["com.docker.compose.config-hash"])
            for service, container in compose.inspect().items()
        }

    before = images_and_settings()
    compose("up", "--build", "--detach", timeout_s=BUILD_TIMEOUT_S)
    eventually(is_ready, "any recreated containers are ready", 240)
    assert images_and_settings() == before


def test_no_container_has_an_anonymous_volume_that_down_would_leave_behind(compose: Compose) -> None:
    mounts = [mount for container in compose.inspect().values() for mount in container["Mounts"]]
    volumes = [mount["Name"] for mount in mounts if mount["Type"] == "volume"]
    assert [name for name in volumes if not name.startswith(compose.project)] == []


def test_a_shopkeeper_sells_a_new_book_and_packs_it_from_the_host(
    compose: Compose, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Follows the steps in docs/operate/containers.md."""
    docker("cp", f"{compose.container('orchestrator')}:/run/secrets/order_id_key", str(tmp_path))
    (tmp_path / "order_id_key").chmod(0o600)
    monkeypatch.setenv("ORDER_ID_KEY_FILE", str(tmp_path / "order_id_key"))
    (tmp_path / "books.csv").write_text("Title,Price,Copies\nA New Book,12.50,3\n")
    books = ("books", "--nodes", DB_NODES)
    orders = ("--data-dir", str(tmp_path), "orders", "--nodes", ORDER_QUEUE)
    assert "1 new" in bookstore(*books, "import", str(tmp_path / "books.csv"), "--yes")
    assert checkout("A New Book")["status"] == "Order Approved"
    assert "A New Book" in bookstore(*orders, "list", "--unsent", "--title", "new book")
    assert "packing slips are ready" in bookstore(*orders, "pack")
    bookstore(*orders, "export", str(tmp_path / "orders.csv"), "--sent")
    assert "A New Book" in (tmp_path / "orders.csv").read_text()
    assert "erased" in bookstore(*orders, "erase", "ada.lovelace@example.com")
    bookstore(*books, "remove", "A New Book")


@pytest.mark.parametrize("service", ["fraud_detection", "suggestions"])
def test_the_callers_of_generative_ai_have_root_certificates(compose: Compose, service: str) -> None:
    roots = "import ssl; print(ssl.create_default_context().get_ca_certs())"
    assert "Google Trust Services" in compose("exec", "-T", service, "python", "-c", roots)


def test_both_encoders_give_the_same_vectors(compose: Compose) -> None:
    difference = compose("exec", "-T", "suggestions", "python", "-c", LARGEST_DIFFERENCE, timeout_s=300)
    assert float(difference) < 2e-6


def test_an_image_without_the_model_downloads_it_once(compose: Compose) -> None:
    def start(script: str) -> str:
        # /tmp is empty, like the model's folder after a build without the hub.
        without_model = ("run", "--rm", "--no-deps", "-T", "-e", "HF_HOME=/tmp", "suggestions")
        return compose(*without_model, "sh", "-c", script, timeout_s=BUILD_TIMEOUT_S)

    *files, model = start("ls /data && python -m suggestions.model").split()
    assert "missing" in files
    assert model.startswith("/data/hub/")
    assert start("ls /data").split() == ["hub"]


def test_torch_has_one_thread_for_its_one_cpu(compose: Compose) -> None:
    threads = compose("exec", "-T", "suggestions", "python", "-c", "import torch; print(torch.get_num_threads())")
    assert int(threads) == 1


SERVICES_BYTES_MAX = 700_000_000
HAS_TORCH = "import importlib.util; print(importlib.util.find_spec('torch') is not None)"


def test_only_the_suggestions_image_contains_torch(compose: Compose) -> None:
    assert compose("exec", "-T", "suggestions", "python", "-c", HAS_TORCH).strip() == "True"
    others = {name: it["Config"]["Image"] for name, it in compose.inspect().items() if name != "suggestions"}
    assert "bookstore-suggestions" not in others.values()
    assert compose("exec", "-T", "order_queue_1", "python", "-c", HAS_TORCH).strip() == "False"
    assert int(docker("image", "inspect", "--format", "{{.Size}}", others["order_queue_1"])) < SERVICES_BYTES_MAX


def test_the_load_generator_buys_even_if_its_books_were_sold_out(compose: Compose) -> None:
    for title in TITLES:
        bookstore("db", "--nodes", DB_NODES, "set", f"stock:{title}", "0")
    load = ("--profile", "load")
    try:
        compose(*load, "up", "--detach", "--no-deps", "load")
        container = compose(*load, "ps", "--quiet", "load").strip()
        eventually(lambda: bool(docker("logs", container)), "the load generator reports", 120)
        figures = json.loads(docker("logs", container).splitlines()[0])
    finally:
        compose(*load, "rm", "--stop", "--force", "load")
    assert figures["orders_per_s"] > 0
    assert figures["approved"] > 0
    assert figures["rejected"] == 0
    assert figures["errors"] == 0


@pytest.mark.parametrize(
    ("service", "refusal"),
    [
        ("postgres", "Another PostgreSQL server is using this volume"),
        ("payment-service", "is in use by another process"),
        ("db-node1", "is in use by another process"),
    ],
)
def test_a_second_container_on_a_volume_refuses_to_start(compose: Compose, service: str, refusal: str) -> None:
    """`--scale` starts such a container too."""
    with pytest.raises(AssertionError, match=refusal):
        compose("run", "--rm", "--no-deps", "-T", service)


def test_a_killed_node_of_each_cluster_is_survived(compose: Compose) -> None:
    for node in ("order_queue_1", "order_executor_1", "db-node1"):
        compose("kill", node)
        assert checkout("Book B")["status"] == "Order Approved"
        compose("start", node)


STOPPED = (
    "transaction_verification",
    "fraud_detection",
    "suggestions",
    "payment-service",
    "order_queue_2",
    "order_executor_2",
    "db-node2",
    "postgres",
)


@pytest.mark.parametrize("service", STOPPED)
def test_a_service_that_is_stopped_under_load_exits_in_time_and_loses_nothing(compose: Compose, service: str) -> None:
    container = compose.container(service)
    with customers("The Great Gatsby") as ordering:
        compose("stop", service, timeout_s=300)
        (stopped,) = json.loads(docker("inspect", container))
        compose("start", service)
        ordering.wait_for(2 * CLIENTS)
    # Exit code 137 would mean that Docker sent SIGKILL after the 10 s grace period.
    assert stopped["State"]["ExitCode"] == 0
    assert stock("The Great Gatsby") == PLENTY - len(set(ordering.order_ids))


def test_a_stopped_orchestrator_has_responded_to_every_request(compose: Compose) -> None:
    orchestrator = compose.container("orchestrator")
    # Ignore older log lines: earlier tests killed the orchestrator or made it reject requests.
    began = datetime.now(UTC).isoformat()
    with customers("Harry Potter") as ordering:
        # Docker gives the container only 10 s to stop. The timeout is much longer in case the Docker engine is busy.
        compose("stop", "orchestrator", timeout_s=300)
        (stopped,) = json.loads(docker("inspect", orchestrator))
        logged = [json.loads(line) for line in docker_logs(orchestrator, "--since", began)]
        compose("start", "orchestrator")
        ordering.wait_for(2 * CLIENTS)
    assert stopped["State"]["ExitCode"] == 0
    received, responded = (
        Counter(line["order_id"] for line in logged if line["event"] == event and line["order_id"])
        for event in ("request received", "response sent")
    )
    assert received == responded
    assert not [line for line in logged if line.get("order_id") and line.get("status", 0) >= 500]
    assert stock("Harry Potter") == PLENTY - len(set(ordering.order_ids))


def test_restart_of_every_container_keeps_the_stock(compose: Compose) -> None:
    before = stock("Book A")
    compose("restart", "--timeout", "10", timeout_s=300)
    eventually(is_ready, "the restarted system is ready", 240)
    assert stock("Book A") == before
