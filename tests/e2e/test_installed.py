"""Installed from a wheel or a git URL, the package runs a shop from any directory, and takes a participant."""

import contextlib
import os
import re
import shutil
import signal
import sqlite3
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from bookstore.launcher import state
from bookstore.launcher.ports import reserve_ports
from bookstore.launcher.postgres_programs import VARIABLE, programs
from tests.e2e.quay_books import SETTINGS
from tests.support.model import model_files
from tests.support.recipes import code_blocks
from tests.support.waiting import eventually
from utils.api.sample_order import order_body
from utils.cluster.topology import HOST, ORCHESTRATOR
from utils.source import PACKAGES

# Not in CI: it ignores the lock file and installs the newest packages, so another project's release could fail CI.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]

ROOT = Path(__file__).resolve().parents[2]
READY_TIMEOUT_S = 120
BOOKS = "Unsere Bücher;;;\n\nAutor;Titel;Preis;Anzahl\nStanisław Lem;Solaris;12,50 €;5\nJane Austen;Emma;7,00 €;1\n"


def uv(*arguments: str) -> None:
    program = shutil.which("uv") or str(ROOT / ".venv-uv/bin/uv")
    subprocess.run([program, *arguments], check=True, capture_output=True, cwd=ROOT, timeout=300)


class Shopkeeper:
    """Runs the installed command from a directory with an unrelated `utils` package, which must not be imported."""

    def __init__(self, home: Path) -> None:
        self.folder = home / "papers"
        self.data = home / "data/bookstore"
        self.python = home / "installed/bin/python"
        (self.folder / "utils").mkdir(parents=True)
        (self.folder / "utils/__init__.py").write_text("raise SystemExit('this is not yours')")
        kept = {name: os.environ[name] for name in ("PATH", "LANG") if name in os.environ}
        settings = {"HOME": str(home), "XDG_DATA_HOME": str(home / "data"), "CLUSTER_NODES": "1"}
        self._environment = {**kept, **settings, "PAYMENT_CARD_SUCCESS_RATE": "1", VARIABLE: str(programs())}

    def start(self, *arguments: str) -> subprocess.Popen[bytes]:
        command = [str(self.python.with_name("bookstore")), *arguments]
        return subprocess.Popen(command, cwd=self.folder, env=self._environment, stdout=subprocess.PIPE)

    def run(self, *arguments: str) -> str:
        process = self.start(*arguments)
        output = process.communicate(timeout=60)[0].decode()
        assert process.returncode == 0, output
        return output

    @contextlib.contextmanager
    def terminal(self, script: str, folder: Path) -> Iterator[subprocess.Popen[bytes]]:
        """Runs a script with the virtual environment activated, and ends it with Ctrl-C."""
        environment = self._environment | {"PATH": f"{self.python.parent}:{os.environ['PATH']}"}
        # The trap makes the shell outlast its command, which still gets the signal.
        command = ["bash", "-c", f"trap : INT\n{script}"]
        with subprocess.Popen(command, cwd=folder, env=environment, start_new_session=True) as shell:
            try:
                yield shell
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(shell.pid, signal.SIGINT)


@pytest.fixture(scope="module", params=["wheel", "wheel with the lowest dependencies", "git"])
def shopkeeper(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Shopkeeper:
    home = tmp_path_factory.mktemp("home")
    person = Shopkeeper(home)
    if request.param.startswith("wheel"):
        uv("build", "--wheel", "--out-dir", str(home))
        (package,) = map(str, home.glob("*.whl"))
    else:
        package = f"git+file://{ROOT}"
    uv("venv", "--python", sys.executable, str(home / "installed"))
    install = ("pip", "install", "--python", str(person.python))
    if "lowest" in request.param:
        # A newer Python needs later versions than the declared ones, which would not compile.
        uv(*install, "--resolution", "lowest-direct", "--only-binary", ":all:", "--requirement", "pyproject.toml")
    uv(*install, package)
    return person


@pytest.fixture
def orchestrator(shopkeeper: Shopkeeper) -> Iterator[str]:
    """Starts an empty shop in the user's data folder, and yields its URL."""
    process = shopkeeper.start("up", "--empty", "--free-ports")

    def ready_system() -> state.SystemState | None:
        assert process.poll() is None
        system = state.read_state(shopkeeper.data)
        return system if system is not None and system.ready else None

    try:
        system = eventually(ready_system, "the shop is ready", READY_TIMEOUT_S)
        yield f"http://{HOST}:{system.process(ORCHESTRATOR).port}"
    finally:
        process.terminate()
        process.communicate(timeout=60)


def test_an_imported_book_is_sold(shopkeeper: Shopkeeper, orchestrator: str) -> None:
    with httpx.Client(base_url=orchestrator, timeout=60, trust_env=False) as http:
        assert http.get("/books").json()["books"] == []
        (shopkeeper.folder / "books.csv").write_text(BOOKS, encoding="utf-16")
        assert "2 new" in shopkeeper.run("books", "import", "books.csv")
        assert http.get("/books").json()["books"] == []
        shopkeeper.run("books", "import", "books.csv", "--yes")
        eventually(lambda: len(http.get("/books").json()["books"]) == 2, "the page has the books")
        response = http.post("/checkout", json=order_body(("solaris", 2))).json()
        assert response["status"] == "Order Approved", response
        assert "packing slips are ready" in shopkeeper.run("orders", "pack")
        again = shopkeeper.run("books", "import", "books.csv", "--again", "--counts", "available")
        assert "1 changed, 1 unchanged" in again
    assert "Unknown experiment" not in (shopkeeper.data / "logs" / f"{ORCHESTRATOR}.log").read_text()


def test_the_installed_packages_can_load_the_encoder(shopkeeper: Shopkeeper) -> None:
    """Installing the package ignores the lock file, so users get other versions than the other tests use."""
    load = "import sys, suggestions.minilm as m; m.MiniLmEncoder(m.Path(sys.argv[1])).encode(['whales'])"
    subprocess.run([shopkeeper.python, "-I", "-c", load, model_files()], check=True, timeout=300)


def test_every_installed_package_declares_its_types(shopkeeper: Shopkeeper) -> None:
    markers = shopkeeper.python.parents[1].glob("lib/*/site-packages/*/py.typed")
    assert {marker.parent.name for marker in markers} >= set(PACKAGES)


@contextlib.contextmanager
def shop_with_loyalty(shopkeeper: Shopkeeper, folder: Path) -> Iterator[httpx.Client]:
    """Runs the manual's two commands on free ports, in a terminal that has run the exports of the guide to Raft."""
    (port,) = reserve_ports(1)
    up, participant = (block.replace("24620", str(port)) for block in code_blocks("Add a participant", "sh"))
    exports = re.findall(r"^export .*\n", (ROOT / "docs/learn/raft.md").read_text(), re.MULTILINE)
    assert exports
    shutil.copy(ROOT / "examples/loyalty.py", folder)
    with shopkeeper.terminal(f"{''.join(exports)}{up.strip()} --free-ports", folder) as shop:

        def started_system() -> state.SystemState | None:
            assert shop.poll() is None
            system = state.read_state(folder / ".data")
            return system if system is not None and system.processes else None

        system = eventually(started_system, "the shop has its ports", READY_TIMEOUT_S)
        executors = ",".join(system.addresses("order_executor"))
        url = f"http://{HOST}:{system.process(ORCHESTRATOR).port}"
        with (
            shopkeeper.terminal(re.sub(r"(?<=ORDER_EXECUTOR=)\S+", executors, participant), folder),
            httpx.Client(base_url=url, timeout=60, trust_env=False) as http,
        ):
            eventually(lambda: started_system().ready, "the shop is ready", READY_TIMEOUT_S)
            yield http


def assert_one_veto_and_one_approval(http: httpx.Client, *, is_live: bool) -> None:
    def order(copies: int) -> dict:
        body = order_body(("Harry Potter", copies))
        if is_live:
            del body["creditCard"]
            body["paymentMethod"] = "prepayment"
            body["billingAddress"]["country"] = "GB"
        return http.post("/checkout", json=body).json()

    approved, vetoed = order(1), order(10)
    assert approved["status"] == "Order Approved", approved
    assert "at most 100 points" in str(vetoed), vetoed


@pytest.mark.timeout(900)
@pytest.mark.parametrize("shopkeeper", ["wheel"], indirect=True)
def test_the_manuals_participant_votes_goes_live_and_is_restored(shopkeeper: Shopkeeper, tmp_path: Path) -> None:
    first, second, backup = tmp_path / "first", tmp_path / "second", str(tmp_path / "shop.backup")
    first.mkdir()
    second.mkdir()
    (tmp_path / "shop.toml").write_text(SETTINGS)
    of_first = ("--data-dir", str(first / ".data"))
    with shop_with_loyalty(shopkeeper, first) as http:
        assert_one_veto_and_one_approval(http, is_live=False)
        shopkeeper.run(*of_first, "settings", "import", str(tmp_path / "shop.toml"), "--yes", "--confirm", "Quay Books")
        eventually((first / ".data" / state.LIVE_MARKER).exists, "the shop switches to TLS", READY_TIMEOUT_S)
        assert_one_veto_and_one_approval(http, is_live=True)
        shopkeeper.run(*of_first, "backup", backup)
    shopkeeper.run("--data-dir", str(second / ".data"), "restore", backup)
    with shop_with_loyalty(shopkeeper, second) as http:
        assert http.get("/readyz").json()["components"]["loyalty"]["ready"]
    with contextlib.closing(sqlite3.connect(second / ".data/loyalty/loyalty.sqlite")) as journal:
        # Going live has refunded the test order, so only the real order's points are left.
        assert journal.execute("SELECT count(*) FROM points").fetchone() == (1,)
