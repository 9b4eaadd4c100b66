"""With the manual's variable and override file, a participant from outside the clone votes, and is backed up."""

import shutil
from collections.abc import Iterator

import httpx
import pytest

from tests.support.compose import ORCHESTRATOR_URL, READY_TIMEOUT_S, ROOT, Compose, docker_is_there, is_ready
from tests.support.needs import skip_without
from tests.support.recipes import code_blocks
from tests.support.waiting import eventually
from utils.api.sample_order import order_body

# Not in CI: it needs Docker, and starts all containers twice.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]

COUNT_ORDERS = "import sqlite3; print(*sqlite3.connect('/data/loyalty.sqlite').execute('SELECT count(*) FROM points'))"


@pytest.fixture(scope="module")
def compose(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Compose]:
    if not docker_is_there():
        skip_without("docker", "no Docker engine is available")
    folder = tmp_path_factory.mktemp("my-shop")
    shutil.copy(ROOT / "examples/loyalty.py", folder)
    (folder / "loyalty.py").chmod(0o644)
    (variable,) = code_blocks("Add a participant", "ini")
    (override,) = code_blocks("Add a participant", "yaml")
    (folder / ".env").write_text(variable)
    (folder / "override.yaml").write_text(override.replace("../my-shop", str(folder)))
    files = ("docker-compose.yaml", str(folder / "override.yaml"))
    with Compose("--env-file", str(folder / ".env"), files=files) as compose:
        yield compose


def order(copies: int) -> dict:
    body = order_body(("Harry Potter", copies))
    return httpx.post(f"{ORCHESTRATOR_URL}/checkout", json=body, timeout=60, trust_env=False).json()


def test_the_participant_votes_over_mutual_tls_and_is_restored(compose: Compose) -> None:
    assert order(1)["status"] == "Order Approved"
    assert "at most 100 points" in str(order(10))
    compose("exec", "-T", "loyalty", "docker/probe.sh", "8090", "/readyz")

    compose("run", "--rm", "-T", "operator", "backup", "shop.backup")
    compose("down", "--volumes")
    assert "Warning" not in compose("run", "--rm", "-T", "restore", "shop.backup")
    compose.up()
    eventually(is_ready, "the restored shop is ready", READY_TIMEOUT_S)
    assert order(1)["status"] == "Order Approved"

    # The participant locks its journal while it runs.
    compose("stop", "loyalty")
    assert compose("run", "--rm", "-T", "--no-deps", "loyalty", "python", "-c", COUNT_ORDERS).strip() == "(2,)"
