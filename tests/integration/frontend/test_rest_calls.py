"""Both web servers forward the page's REST calls, and no others, to the orchestrator's real edge."""

import json
import os
import shutil
import socket
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import httpx
import pytest
import uvicorn
from flask import Flask, request

from bookstore.launcher.ports import is_in_use, reserve_ports
from bookstore.launcher.system import PORTS, processes
from deploy.compose_file import ROOT
from frontend import proxy
from frontend.config import FrontendConfig
from frontend.server import PAGE
from orchestrator.api.current_request import WAIT_S_MAX
from orchestrator.api.responses import problem_response
from orchestrator.config import OrchestratorConfig
from orchestrator.web.admission import WAIT_S
from orchestrator.web.canned import PROBLEM
from orchestrator.web.edge import BODY_BYTES_MAX, Edge
from tests.support.frontend.serving import served
from tests.support.needs import needs, skip_without
from tests.support.open_files import DOCKER_OPEN_FILES, held_connections
from tests.support.plain_socket import answered
from tests.support.waiting import TIMEOUT_S, eventually
from utils.config import from_environment

NGINX_CONF = (ROOT / "frontend/nginx.conf").read_text()
needs_nginx = needs("nginx", is_there=bool(shutil.which("nginx")), otherwise="nginx is not installed")


class Echo:
    """Responds with what it has received. It holds the poll for the order "held" until `released` is set."""

    def __init__(self) -> None:
        (self.port,) = reserve_ports(1)
        self.entered, self.released = threading.Event(), threading.Event()
        self.app = Flask(__name__)
        self.app.before_request(self._respond)

    def _respond(self) -> object:
        if problem := request.environ.get(PROBLEM):
            return problem_response(problem)
        if request.path == "/v2/orders/held":
            self.entered.set()
            self.released.wait(TIMEOUT_S)
        return {
            "client": request.remote_addr,
            "headers": dict(request.headers),
            "bytes": len(request.get_data()),
            "query": request.args,
        }


@contextmanager
def serving_echo(**trusted: object) -> Iterator[Echo]:
    echo = Echo()
    edge = Edge(echo.app, requests_per_address_max=1, body_timeout_s=1, **trusted)
    server = uvicorn.Server(uvicorn.Config(edge, port=echo.port, lifespan="off", proxy_headers=False, log_config=None))
    thread = threading.Thread(target=server.run, daemon=True)
    thread.start()
    eventually(lambda: server.started, "the edge listens")
    yield echo
    server.should_exit = True
    thread.join()


@pytest.fixture(scope="module")
def echo() -> Iterator[Echo]:
    with serving_echo(web_servers=["localhost"]) as echo:
        yield echo


@contextmanager
def nginx(folder: Path, orchestrator_port: int) -> Iterator[int]:
    """Runs the container's script and configuration, with local paths and addresses."""
    (port,) = reserve_ports(1)
    script = (ROOT / "docker/frontend.sh").read_text().replace("/tmp/", f"{folder}/")
    script = script.replace("orchestrator$domain:5000", f"127.0.0.1:{orchestrator_port}")
    script = script.replace("-e /dev/stderr", f"-e stderr -c {folder}/nginx.conf")
    configuration = NGINX_CONF.replace("/tmp", str(folder)).replace("/srv/page", str(PAGE))
    configuration = configuration.replace("listen 80", f"listen 127.0.0.1:{port}").replace("/dev/stderr", "stderr")
    (folder / "nginx.conf").write_text(configuration.replace("include /etc/nginx/mime.types;", ""))
    with subprocess.Popen(
        ["sh", "-c", f"ulimit -Sn {DOCKER_OPEN_FILES}\n{script}"], env={"PATH": os.environ["PATH"]}
    ) as process:
        try:
            eventually(lambda: is_in_use(port), "nginx listens")
            yield port
        finally:
            process.terminate()


@pytest.fixture(scope="module", params=["python", pytest.param("nginx", marks=needs_nginx)])
def kind(request: pytest.FixtureRequest) -> str:
    return request.param


@contextmanager
def web_server(kind: str, folder: Path, orchestrator_port: int) -> Iterator[int]:
    if kind == "nginx":
        with nginx(folder, orchestrator_port) as port:
            yield port
    else:
        with served(orchestrator_port) as server:
            yield server.port


def visitor(port: int, address: str = "127.0.0.1") -> httpx.Client:
    transport = httpx.HTTPTransport(local_address=address)
    return httpx.Client(base_url=f"http://127.0.0.1:{port}", transport=transport, timeout=TIMEOUT_S, trust_env=False)


@pytest.fixture(scope="module")
def port(kind: str, echo: Echo, tmp_path_factory: pytest.TempPathFactory) -> Iterator[int]:
    with web_server(kind, tmp_path_factory.mktemp(kind), echo.port) as port:
        yield port


@pytest.fixture(scope="module")
def http(port: int) -> Iterator[httpx.Client]:
    with visitor(port) as client:
        yield client


def error_of(response: httpx.Response) -> tuple[int, str]:
    assert response.headers["Content-Type"] == "application/json"
    return response.status_code, response.json()["error"]["code"]


def test_the_calls_of_the_page_are_forwarded_with_their_headers(http: httpx.Client) -> None:
    headers = {
        "Idempotency-Key": "k",
        "Prefer": "summary, wait=3",
        "Origin": "http://localhost:9",
        "Host": "localhost:9",
    }
    full_basket = "&".join(["id=" + "a" * 100] * 100)
    for call in (
        "GET /v2/shop",
        f"GET /books?{full_basket}",
        "GET /books?originalTitle=AC%2FDC",
        "GET /books/recommendations?id=dune&limit=4",
        "GET /v2/orders/4f1d",
        "POST /v2/quote",
        "POST /v2/checkout",
        "POST /v2/checkout/check",
        "POST /v2/checkout/outcome",
        "POST /v2/orders/4f1d/cancel",
    ):
        response = http.request(*call.split(), headers=headers)
        assert response.status_code == 200, call
        assert response.json()["headers"].items() >= headers.items()


def test_the_rest_of_the_api_is_not_forwarded(http: httpx.Client) -> None:
    for call in (
        "GET /readyz",
        "GET /api/database/stock/Dune",
        "GET /api/database/stock/../../../v2/shop",
        "GET /books",
        "GET /books/search?q=dune",
        "GET /v2/orders/4f1d/trace",
        "GET /v2/orders/4f1d%2fclock",
        "POST /checkout",
        "OPTIONS /v2/checkout",
    ):
        method, target = call.split()
        assert http.request(method, "/", extensions={"target": target.encode()}).status_code in (404, 405), call


def test_a_long_poll_counts_for_its_own_visitor_only(port: int, http: httpx.Client, echo: Echo) -> None:
    echo.entered.clear()
    echo.released.clear()
    with ThreadPoolExecutor(1) as thread, visitor(port, "127.0.0.2") as other:
        poll = thread.submit(http.get, "/v2/orders/held")
        try:
            assert echo.entered.wait(TIMEOUT_S)
            refused = http.get("/v2/shop", headers={"X-Forwarded-For": "192.0.2.1"})
            assert (*error_of(refused), refused.headers["Retry-After"]) == (429, "too_many_requests", "1")
            assert other.get("/v2/shop").json()["client"] == "127.0.0.2"
        except httpx.ConnectError:
            skip_without("loopback-aliases", "127.0.0.2 is not an address of this machine")
        finally:
            echo.released.set()
        assert poll.result().status_code == 200


@pytest.mark.parametrize("path", ["/v2/checkout", "/withdraw"])
def test_the_orchestrator_learns_that_a_waiting_visitor_has_left(kind: str, tmp_path: Path, path: str) -> None:
    with (
        socket.create_server(("127.0.0.1", 0)) as orchestrator,
        web_server(kind, tmp_path, orchestrator.getsockname()[1]) as port,
        socket.create_connection(("127.0.0.1", port)) as customer,
    ):
        customer.sendall(f"POST {path} HTTP/1.1\r\nHost: shop\r\nContent-Length: 3\r\n\r\n{{}}\n".encode())
        forwarded, _ = orchestrator.accept()
        with forwarded, forwarded.makefile("rb") as lines:
            assert b"{}\n" in lines
            customer.close()
            # The web server's own timeout would close the connection, too.
            forwarded.settimeout(proxy._PAGE_TIMEOUT_S - 2)
            assert lines.read() == b""


def test_a_body_has_the_limit_of_the_rest_api(http: httpx.Client) -> None:
    assert http.post("/v2/checkout", content=b" " * BODY_BYTES_MAX).json()["bytes"] == BODY_BYTES_MAX
    too_large = b" " * (BODY_BYTES_MAX + 1)
    for content in (too_large, iter([too_large])):
        assert error_of(http.post("/v2/checkout", content=content)) == (413, "body_too_large")


def test_a_body_that_never_ends_is_refused(port: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(proxy, "BODY_TIMEOUT_S", 0.1)
    unfinished = b"POST /v2/checkout HTTP/1.1\r\nHost: shop\r\nContent-Length: 2\r\n\r\n{"
    assert b'"body_too_slow"' in answered("127.0.0.1", port, unfinished, TIMEOUT_S)


def test_without_the_orchestrator_the_outcome_is_reported_as_unknown(kind: str, tmp_path: Path) -> None:
    with web_server(kind, tmp_path, reserve_ports(1)[0]) as port, visitor(port) as http:
        assert error_of(http.post("/v2/checkout", content=b" " * 20_000)) == (502, "unreachable")


def test_both_servers_have_the_same_calls_and_outlast_the_longest_poll() -> None:
    assert all(f'"~{pattern}" 1;' in NGINX_CONF for pattern in proxy.API_CALLS)
    assert f"proxy_read_timeout {proxy.API_TIMEOUT_S:g}s;" in NGINX_CONF
    assert proxy.API_TIMEOUT_S > WAIT_S + WAIT_S_MAX


def test_under_the_launcher_only_its_own_web_server_names_the_visitor(tmp_path: Path) -> None:
    environments = {spec.name: spec.environment for spec in processes(tmp_path, PORTS, "", {})}
    config = from_environment(OrchestratorConfig, environments["orchestrator"])
    token = from_environment(FrontendConfig, environments["frontend"]).launcher_token
    with (
        serving_echo(web_servers=config.web_servers, launcher_token=config.launcher_token) as echo,
        served(echo.port, token=token) as page,
        visitor(echo.port) as direct,
        visitor(page.port, "127.0.0.2") as relayed,
    ):
        forged = {"X-Forwarded-For": "192.0.2.1", "Launcher-Token": "guess"}
        assert direct.get("/v2/shop", headers=forged).json()["client"] == "127.0.0.1"
        try:
            assert relayed.get("/v2/shop", headers=forged).json()["client"] == "127.0.0.2"
        except httpx.ConnectError:
            skip_without("loopback-aliases", "127.0.0.2 is not an address of this machine")


def test_a_query_without_percent_encoding_is_forwarded(echo: Echo) -> None:
    call = "GET /books?originalTitle=Müller%2F1+2 HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n"
    with served(echo.port) as page:
        _, _, body = answered("127.0.0.1", page.port, call.encode(), TIMEOUT_S).partition(b"\r\n\r\n")
    assert json.loads(body)["query"] == {"originalTitle": "Müller/1 2"}


@needs_nginx
def test_nginx_holds_more_connections_than_docker_allows_open_files(tmp_path: Path, echo: Echo) -> None:
    with nginx(tmp_path, echo.port) as port, held_connections(port, 3 * DOCKER_OPEN_FILES // 2) as connections:
        for connection in (connections[-1], connections[0]):
            connection.sendall(b"GET /unavailable.html HTTP/1.1\r\nHost: localhost\r\n\r\n")
            assert connection.recv(12) == b"HTTP/1.1 200"
