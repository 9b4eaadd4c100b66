"""Puts the running shop behind Caddy with docker/https.yaml, on loopback.

Caddy signs the certificate of a .localhost name itself. tests/deploy/test_https.py covers ACME.
"""

import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from bookstore.launcher.ports import reserve_ports
from deploy.caddy import VERSION
from tests.deploy.compose.containment_rules import RULES
from tests.deploy.compose.customers import DB_NODES, bookstore
from tests.deploy.compose.owner import set_first_password
from tests.support.chromium import launched_chromium, needs_chromium, new_page
from tests.support.compose import Compose, docker, is_ready
from tests.support.frontend.visit import defects_of, expect_approved, open_shop, order
from tests.support.waiting import eventually

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]

DOMAIN = "shop.localhost"
QUEUE_NODES = "127.0.0.1:16071,127.0.0.1:16072,127.0.0.1:16073"
OVERRIDE = ("--file", "docker/https.yaml")
BEHIND = ("orchestrator", "frontend", "back_office")


@pytest.fixture(scope="module")
def https_port(compose: Compose) -> Iterator[int]:
    http, https = reserve_ports(2)
    settings = {
        "SHOP_DOMAIN": DOMAIN,
        "HTTP_ADDRESS": f"127.0.0.1:{http}",
        "HTTPS_ADDRESS": f"127.0.0.1:{https}",
        # Nothing listens at this address, so Caddy cannot ask a public authority.
        "ACME_CA": "https://127.0.0.1:9/",
    }
    compose(*OVERRIDE, "build", "caddy", settings=settings, timeout_s=1_000)
    try:
        compose(*OVERRIDE, "up", "--detach", "--no-deps", *BEHIND, "caddy", "lab", settings=settings)
        eventually(is_ready, "the orchestrator has restarted", 240)
        eventually(lambda: "certificate obtained" in compose(*OVERRIDE, "logs", "caddy", settings=settings), "TLS")
        yield https
    finally:
        compose(*OVERRIDE, "rm", "--stop", "--force", "caddy", settings=settings)
        compose("up", "--detach", "--no-deps", *BEHIND, "lab")
        eventually(is_ready, "the orchestrator has restarted", 240)
        # The network's addresses are fixed, so a leftover would keep another project from starting.
        docker("network", "rm", f"{compose.project}_proxy")


def container_of(compose: Compose, service: str) -> str:
    labels = (f"project={compose.project}", f"service={service}")
    return docker("ps", "--quiet", *(f"--filter=label=com.docker.compose.{label}" for label in labels)).strip()


@needs_chromium
def test_a_customer_orders_over_https(https_port: int) -> None:
    bookstore("db", "--nodes", DB_NODES, "set", "stock:Book A", "100")
    with launched_chromium(f"--host-resolver-rules=MAP {DOMAIN}:443 127.0.0.1:{https_port}") as browser:
        shop = SimpleNamespace(page_url=f"https://{DOMAIN}")
        page = open_shop(browser, shop, {"Book A": 1}, ignore_https_errors=True)
        defects = defects_of(page)
        order(page)
        expect_approved(page)
        assert f"https://{DOMAIN}/sitemap.xml" in page.evaluate("fetch('/robots.txt').then((it) => it.text())")
        assert defects == []


@needs_chromium
def test_the_owner_logs_in_over_https(compose: Compose, https_port: int) -> None:
    link = docker("exec", container_of(compose, "back_office"), "python", "-m", "bookstore", "back-office", "link")
    assert link.startswith(f"https://{DOMAIN}/office/")
    with launched_chromium(f"--host-resolver-rules=MAP {DOMAIN}:443 127.0.0.1:{https_port}") as browser:
        page = new_page(browser, ignore_https_errors=True)
        set_first_password(page, link)
        assert [cookie["secure"] for cookie in page.context.cookies()] == [True]


@pytest.mark.usefixtures("https_port")
def test_the_owner_can_import_settings(tmp_path: Path) -> None:
    file = str(tmp_path / "shop.toml")
    bookstore("settings", "--nodes", DB_NODES, "export", file)
    assert "Done." in bookstore("settings", "--nodes", DB_NODES, "--queue-nodes", QUEUE_NODES, "import", file, "--yes")


@pytest.mark.usefixtures("https_port")
def test_caddy_is_contained_and_the_servers_behind_it_are_published_only_on_loopback(compose: Compose) -> None:
    caddy, *behind = json.loads(docker("inspect", *(container_of(compose, name) for name in ("caddy", *BEHIND))))
    assert [rule for rule, holds in RULES.items() if not holds(caddy)] == []
    for container in behind:
        (bindings,) = container["HostConfig"]["PortBindings"].values()
        assert [binding["HostIp"] for binding in bindings] == ["127.0.0.1"]


@pytest.mark.usefixtures("https_port")
def test_the_lab_is_gone(compose: Compose) -> None:
    assert container_of(compose, "lab") == ""
    banner = eventually(lambda: docker("logs", container_of(compose, "frontend")), "the shop is announced", 240)
    assert "lab" not in banner.lower()


@pytest.mark.usefixtures("https_port")
def test_the_health_check_and_the_back_office_see_the_certificate(compose: Compose) -> None:
    caddy = container_of(compose, "caddy")
    assert docker("exec", caddy, "caddy", "version").lstrip("v").startswith(VERSION)
    assert "is valid until" in docker("exec", caddy, "check-served-certificate.sh")
    script = (
        "from os import environ; from bookstore.shop.checks.public_certificate import problem;"
        "print(repr(problem(environ['TLS_PROXY'], environ['BACK_OFFICE_URL'])))"
    )
    assert docker("exec", container_of(compose, "back_office"), "python", "-c", script).strip() == "''"


def refusals(shell: list[str], server: str, visitors: list[str]) -> int:
    """Sends one request for each visitor, pipelined so that they arrive at once. Returns the number of 429s."""
    # nginx serves this file itself. Requests for a page wait for the orchestrator, and could stay below the limit.
    head = "HEAD /icon.svg HTTP/1.1\r\nHost: shop\r\n"
    requests = "".join(f"{head}X-Forwarded-For: {each}\r\n\r\n" for each in visitors)
    requests += "HEAD /healthz HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n"
    command = [*shell, "-c", f"exec 3<>/dev/tcp/{server}; cat <&3 & cat >&3; wait"]
    responses = subprocess.run(command, input=requests.encode(), capture_output=True, timeout=300, check=True).stdout
    statuses = re.findall(rb"HTTP/1.1 (\d+)", responses)
    assert len(statuses) == len(visitors) + 1
    return statuses.count(b"429")


@pytest.mark.usefixtures("https_port")
def test_nginx_counts_the_visitors_that_caddy_names_and_believes_nobody_else(compose: Compose) -> None:
    in_caddy = ["docker", "exec", "--interactive", container_of(compose, "caddy"), "bash"]
    many = [f"2001:db8::{number:x}" for number in range(900)]
    assert refusals(in_caddy, "frontend/80", many) == 0
    assert refusals(in_caddy, "frontend/80", ["203.0.113.7"] * len(many)) > 0
    assert refusals(["bash"], "127.0.0.1/8080", many) > 0
