"""The production overlay serves the whole shop at one HTTPS address, with the routes of docker/Caddyfile."""

import re
from pathlib import Path

import pytest

from deploy.compose_file import ROOT
from tests.deploy.manifests import PRODUCTION, objects, of_kind, own_overlay, pods

CADDYFILE = (ROOT / "docker/Caddyfile").read_text()


def caddy_sends(path: str) -> str:
    for matcher, workload in (("api", "orchestrator"), ("office", "back-office")):
        (patterns,) = re.findall(rf"@{matcher} path (.*)", CADDYFILE)
        if any(re.fullmatch(re.escape(pattern).replace(r"\*", ".*"), path) for pattern in patterns.split()):
            return workload
    return "frontend"


def ingress_sends(path: str) -> str:
    (rule,) = of_kind(PRODUCTION, "Ingress")["shop"]["spec"]["rules"]
    matches = [
        route
        for route in rule["http"]["paths"]
        if path == route["path"] or (route["pathType"] == "Prefix" and path.startswith(route["path"].rstrip("/") + "/"))
    ]
    backend = max(matches, key=lambda route: len(route["path"]))["backend"]["service"]
    service = of_kind(PRODUCTION, "Service")[backend["name"]]["spec"]
    (target,) = (port["targetPort"] for port in service["ports"] if port["name"] == backend["port"]["name"])
    selector = {"matchLabels": service["selector"]}
    (workload,) = {pod.workload for pod in pods(PRODUCTION) if pod.selected_by(selector) and target in pod.ports}
    return workload


def test_the_ingress_has_the_routes_of_caddy() -> None:
    routed = " ".join(re.findall(r"@\w+ path (.*)", CADDYFILE)).replace("*", "x").split()
    assert len(routed) >= 10
    for path in (*routed, "/", "/style.css", "/book/dune", "/book.css", "/checkout/x", "/healthz/x"):
        assert ingress_sends(path) == caddy_sends(path), path


def test_traefik_prefers_every_route_to_the_storefront() -> None:
    (rule,) = of_kind(PRODUCTION, "Ingress")["shop"]["spec"]["rules"]
    matchers = {"Exact": "Path", "Prefix": "PathPrefix"}
    lengths = {route["path"]: len(matchers[route["pathType"]] + route["path"]) for route in rule["http"]["paths"]}
    assert lengths.pop("/") < min(lengths.values())


@pytest.mark.parametrize("path", ["/readyz", "/readyz/checkout", "/api/database", "/api/database/status"])
def test_the_routes_that_describe_the_clusters_are_private(path: str) -> None:
    assert ingress_sends(path) == "frontend"


def test_production_publishes_no_service() -> None:
    assert {service["spec"].get("type", "ClusterIP") for service in of_kind(PRODUCTION, "Service").values()} == {
        "ClusterIP"
    }


def test_the_domain_is_declared_once(tmp_path: Path) -> None:
    overlay = own_overlay(tmp_path)
    file = overlay / "kustomization.yaml"
    file.write_text(file.read_text().replace("shop.example.org", "books.test", 1))

    assert "shop.example.org" not in str(objects(overlay))
    ingress = of_kind(overlay, "Ingress")["shop"]["spec"]
    assert ingress["tls"] == [{"hosts": ["books.test"], "secretName": "shop-tls"}]
    assert [rule["host"] for rule in ingress["rules"]] == ["books.test"]
    settings = {pod.workload: pod.environment for pod in pods(overlay)}
    urls = (("orchestrator", "SHOP_URL"), ("orchestrator", "CORS_ORIGINS"), ("back-office", "BACK_OFFICE_URL"))
    assert {settings[workload][name] for workload, name in urls} == {"https://books.test"}
    assert all(settings[workload]["TRUSTED_PROXIES"] for workload in ("frontend", "orchestrator", "back-office"))
