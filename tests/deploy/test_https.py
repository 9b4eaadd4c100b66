"""Runs docker/Caddyfile with Caddy, which gets its certificate from the ACME test server Pebble, all on loopback."""

import json
import os
import shutil
import socket
import ssl
import subprocess
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Any

import httpx
import pytest
import uvicorn
import yaml
from starlette.middleware.gzip import GZipMiddleware
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response

from bookstore.launcher.ports import is_in_use, reserve_ports
from bookstore.shop.checks import public_certificate
from deploy.caddy import VERSION, FetchError, fetch
from deploy.compose_file import ROOT
from frontend.proxy import Proxy
from frontend.server import PAGE, page_app
from orchestrator.web.edge import Edge
from tests.support.needs import needs, skip_without
from tests.support.orchestrator.raw_requests import echo
from tests.support.platforms import needs_loopback_aliases
from tests.support.waiting import eventually
from utils.api.web_page import security_headers
from utils.identity.authority import Authorities
from utils.identity.distribution import CertificateOwner, distribute
from utils.identity.files import CERTIFICATE, KEY, TRUSTED

pytestmark = needs("pebble", is_there=bool(shutil.which("pebble-challtestsrv")), otherwise="Pebble is not installed")

# Only Pebble's mock DNS server is asked for this name.
DOMAIN = "shop.example.org"
CADDYFILE = ROOT / "docker/Caddyfile"
ACME_HEADERS = ("Content-Type", "Location", "Replay-Nonce")


@dataclass(frozen=True)
class Site:
    http_port: int
    https_port: int
    # Trusts only Pebble's root certificate.
    trust: ssl.SSLContext
    log: Path

    def request(self, path: str, method: str = "GET", *, visitor: str = "127.0.0.1", **headers: str) -> httpx.Response:
        transport = httpx.HTTPTransport(verify=self.trust, local_address=visitor)
        with httpx.Client(transport=transport, timeout=60, trust_env=False) as http:
            url = f"https://127.0.0.1:{self.https_port}{path}"
            return http.request(method, url, headers={"Host": DOMAIN, **headers}, extensions={"sni_hostname": DOMAIN})

    def has_certificate(self) -> bool:
        """Any response proves the handshake. A site without a storefront responds with 502."""
        try:
            self.request("/icon.svg")
        except httpx.ConnectError:
            return False
        return True


@contextmanager
def running(log: Path, port: int, *command: str | Path, **variables: object) -> Iterator[None]:
    """Runs a server that listens on `port`. It inherits no proxy settings, and its home is the log's directory."""
    environment = {"PATH": os.environ["PATH"], "HOME": log.parent, **variables}
    with (
        log.open("w") as output,
        subprocess.Popen(
            command, env={name: str(value) for name, value in environment.items()}, stdout=output, stderr=output
        ) as process,
    ):
        try:
            eventually(lambda: is_in_use(port), log.read_text)
            yield
        finally:
            process.kill()


@contextmanager
def serving(app: Any, **options: Any) -> Iterator[str]:
    """Serves an ASGI application, and yields its address."""
    config = uvicorn.Config(app, lifespan="off", ws="none", proxy_headers=False, log_config=None, **options)
    server = uvicorn.Server(config)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=server.run, args=([listener],))
        thread.start()
        try:
            yield f"127.0.0.1:{listener.getsockname()[1]}"
        finally:
            server.should_exit = True
            thread.join()


@dataclass
class Authority:
    """Pebble behind a reverse proxy, which can simulate an outage of the authorizations."""

    # The ports at which Pebble validates the domain.
    http_port: int
    https_port: int
    pebble: str
    # The file of the CA that signed the certificate of Pebble's own HTTPS.
    trusted: Path
    directory: str = ""
    root: str = ""
    is_down: bool = False

    async def __call__(self, scope: dict[str, Any], receive: Any, send: Any) -> None:
        # Caddy 2.6.2 survives a complete outage, but not a problem document after its order has been accepted.
        if self.is_down and scope["path"].startswith("/authZ/"):
            problem = json.dumps({"type": "urn:ietf:params:acme:error:serverInternal", "status": 503})
            response = Response(problem, 503, media_type="application/problem+json")
        else:
            response = await self._forward(Request(scope, receive))
        await response(scope, receive, send)

    async def _forward(self, request: Request) -> Response:
        trust = ssl.create_default_context(cafile=self.trusted)
        async with httpx.AsyncClient(base_url=self.pebble, verify=trust, timeout=60, trust_env=False) as http:
            # Pebble builds its URLs from the Host header, so they lead back to this proxy.
            body, headers = await request.body(), request.headers.raw
            reply = await http.request(request.method, request.url.path, content=body, headers=headers)
        kept = {name: reply.headers[name] for name in ACME_HEADERS if name in reply.headers}
        return Response(reply.content, reply.status_code, kept)


@contextmanager
def running_authority(home: Path, *, lifetime_s: int) -> Iterator[Authority]:
    http, https, acme, management, dns, dns_management = reserve_ports(6)
    # Pebble's own HTTPS needs a certificate for localhost.
    authorities = Authorities(home / "authority", lifetime=timedelta(days=1), overlap=timedelta(hours=1))
    distribute(authorities, [CertificateOwner.parse("payment/pebble")], home)
    tls = home / "pebble"
    pebble = {
        "listenAddress": f"127.0.0.1:{acme}", "managementListenAddress": f"127.0.0.1:{management}",
        "certificate": str(tls / CERTIFICATE), "privateKey": str(tls / KEY), "httpPort": http, "tlsPort": https,
        "certificateValidityPeriod": lifetime_s,
    }  # fmt: skip
    (home / "pebble.json").write_text(json.dumps({"pebble": pebble}))
    authority = Authority(http, https, f"https://localhost:{acme}", tls / TRUSTED)
    with ExitStack() as stack:
        stack.enter_context(running(
            home / "dns.log", dns, "pebble-challtestsrv", f"-dns01=127.0.0.1:{dns}", "-defaultIPv6=",
            f"-management=127.0.0.1:{dns_management}", "-http01=", "-https01=", "-tlsalpn01=",
        ))  # fmt: skip
        stack.enter_context(running(
            home / "pebble.log", acme, "pebble", "-config", home / "pebble.json", "-dnsserver", f"127.0.0.1:{dns}",
            PEBBLE_VA_NOSLEEP=1, PEBBLE_WFE_NONCEREJECT=0,
        ))  # fmt: skip
        proxy = stack.enter_context(serving(authority, ssl_certfile=tls / CERTIFICATE, ssl_keyfile=tls / KEY))
        authority.directory = f"https://{proxy.replace('127.0.0.1', 'localhost')}/dir"
        eventually(lambda: is_in_use(management), "Pebble serves its root certificate")
        of_pebble = ssl.create_default_context(cafile=tls / TRUSTED)
        root = httpx.get(f"https://localhost:{management}/roots/0", verify=of_pebble, timeout=60, trust_env=False)
        authority.root = root.text
        yield authority


@pytest.fixture(scope="module")
def caddy() -> Path:
    try:
        return fetch(ROOT / f"build/caddy-{VERSION}")
    except FetchError as error:
        skip_without("caddy", str(error))


@contextmanager
def running_site(caddy: Path, caddyfile: Path, home: Path, authority: Authority, **upstreams: str) -> Iterator[Site]:
    trust = ssl.create_default_context(cadata=authority.root)
    site = Site(authority.http_port, authority.https_port, trust, home / "caddy.log")
    with running(
        site.log, site.https_port, caddy, "run", "--config", caddyfile,
        SHOP_DOMAIN=DOMAIN, ACME_CA=authority.directory, SSL_CERT_FILE=authority.trusted,
        BIND_HOST="127.0.0.1", HTTP_PORT=site.http_port, HTTPS_PORT=site.https_port, **upstreams,
    ):  # fmt: skip
        eventually(site.has_certificate, site.log.read_text)
        yield site


@pytest.fixture(scope="module")
def site(caddy: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    home = tmp_path_factory.mktemp("https")
    (unused,) = reserve_ports(1)
    with (
        running_authority(home, lifetime_s=86_400) as authority,
        serving(api) as orchestrator,
        serving(PlainTextResponse("back office")) as back_office,
        serving(compressing(page_app(Proxy("127.0.0.1", unused, PAGE / "unavailable.html")))) as frontend,
        running_site(
            caddy, CADDYFILE, home, authority, ORCHESTRATOR=orchestrator, BACK_OFFICE=back_office, FRONTEND=frontend
        ) as site,
    ):
        yield site


def compressing(app: Any) -> Any:
    """Like nginx, it compresses nothing for a request that names a proxy."""

    async def serve(scope: dict[str, Any], receive: Any, send: Any) -> None:
        chosen = app if "Via" in Request(scope).headers else GZipMiddleware(app)
        await chosen(scope, receive, send)

    return serve


async def api(scope: dict[str, Any], receive: Any, send: Any) -> None:
    """The orchestrator's edge in front of an echo application. For a lost order, it drops the connection."""
    if scope["path"] == "/v2/orders/lost":
        send.__self__.transport.abort()
        return
    edge = Edge(echo, trusted_proxies=["127.0.0.1"])
    await edge(scope, receive, send)
    await edge.close()


def test_the_page_is_served_with_a_certificate_from_acme_and_may_call_only_its_own_origin(site: Site) -> None:
    response = site.request("/unavailable.html")
    assert response.content == (PAGE / "unavailable.html").read_bytes()
    expected = {**security_headers(form_action="'self'"), "Strict-Transport-Security": "max-age=31536000"}
    assert {name: response.headers.get(name) for name in expected} == expected


def test_responses_are_compressed(site: Site) -> None:
    script = max(PAGE.glob("js/*.js"), key=lambda path: path.stat().st_size)
    response = site.request(f"/js/{script.name}", **{"Accept-Encoding": "gzip"})
    assert response.content == script.read_bytes()
    assert response.num_bytes_downloaded < len(response.content) / 2


def test_caddy_holds_no_compressor_for_a_response(caddy: Path) -> None:
    adapted = subprocess.check_output(
        [caddy, "adapt", "--config", CADDYFILE], env={"SHOP_DOMAIN": DOMAIN, "ACME_CA": "https://localhost"}, text=True
    )
    assert '"handler":"reverse_proxy"' in adapted
    assert '"handler":"encode"' not in adapted


def test_http_redirects_to_https(site: Site) -> None:
    url = f"http://127.0.0.1:{site.http_port}/book/dune?x=1"
    response = httpx.get(url, headers={"Host": DOMAIN}, timeout=60, trust_env=False)
    assert (response.status_code, response.headers["Location"]) == (308, f"https://{DOMAIN}/book/dune?x=1")


def test_every_route_of_the_api_is_public_except_the_internal_ones(site: Site) -> None:
    paths = yaml.safe_load((ROOT / "utils/api/bookstore.yaml").read_text())["paths"]
    of_the_page = {path for path in paths if path.startswith(("/book/", "/covers/", "/sitemap", "/robots"))} | {"/"}
    statuses = {path: site.request(path).status_code for path in paths.keys() - of_the_page}
    assert {path: status for path, status in statuses.items() if status != 200} == {
        "/readyz": 404,
        "/readyz/checkout": 404,
        "/api/database/stock/{book}": 404,
    }


def test_the_back_office_has_a_path_of_its_own(site: Site) -> None:
    paths = ("/office", "/office/", "/office/orders", "/offices", "/")
    assert [path for path in paths if site.request(path).text == "back office"] == list(paths[:3])


@needs_loopback_aliases
@pytest.mark.parametrize("forged", [{}, {"X-Forwarded-For": "203.0.113.7"}])
def test_the_orchestrator_sees_the_visitor_s_address_and_no_forged_one(site: Site, forged: dict[str, str]) -> None:
    echoed = site.request("/v2/checkout", "POST", visitor="127.0.0.2", **forged).json()
    assert (echoed["REMOTE_ADDR"], echoed["HTTP_X_FORWARDED_FOR"]) == ("127.0.0.2", "127.0.0.2")


def test_a_failed_request_is_logged_without_the_visitor_s_data(site: Site) -> None:
    assert site.request("/v2/orders/lost", **{"Idempotency-Key": "private"}).status_code == 502
    eventually(lambda: '"status":502' in site.log.read_text(), "Caddy logs the failure")
    assert [word for word in ("orders/lost", "private", "remote_ip") if word in site.log.read_text()] == []


@pytest.mark.slow
def test_caddy_renews_its_certificate_after_an_outage_of_the_authority(caddy: Path, tmp_path: Path) -> None:
    """This takes over a minute, because that is Caddy's first pause after a failure."""
    # By default, Caddy looks at its certificates only every ten minutes.
    caddyfile = tmp_path / "Caddyfile"
    caddyfile.write_text(CADDYFILE.read_text().replace("\tadmin off\n", "\tadmin off\n\trenew_interval 1s\n"))
    with (
        running_authority(tmp_path, lifetime_s=30) as authority,
        running_site(caddy, caddyfile, tmp_path, authority) as site,
    ):

        def on_today() -> str:
            return public_certificate.problem(f"127.0.0.1:{site.https_port}", f"https://{DOMAIN}")

        authority.is_down = True
        eventually(lambda: "expired at" in on_today(), site.log.read_text, 60, pause_s_max=0.5)
        assert not site.has_certificate()
        authority.is_down = False
        eventually(site.has_certificate, site.log.read_text, 120, pause_s_max=0.5)
        eventually(lambda: on_today() == "", on_today)
