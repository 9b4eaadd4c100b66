"""The dashboards match Grafana's schema and query only existing metrics, and all containers can reach Grafana."""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
import yaml
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.cog.plugins import register_default_plugins
from grafana_foundation_sdk.models.alerting import Rule
from grafana_foundation_sdk.models.dashboard import Dashboard

from deploy.compose_file import ROOT
from utils.observe.metrics import METRICS

GRAFANA = ROOT / "docker/grafana"
DASHBOARDS = sorted(GRAFANA.glob("*.json"))
# Maps each unit to the suffix that Prometheus appends to a metric's name.
SUFFIXES = {"s": "_seconds", "By": "_bytes"}


def lost(written: Any, parsed: Any, path: str = "") -> Iterator[str]:
    """Yields each value that changed or vanished in a round trip through Grafana's schema classes."""
    if isinstance(written, dict) and isinstance(parsed, dict):
        for name, value in written.items():
            yield from lost(value, parsed.get(name), f"{path}.{name}")
    elif isinstance(written, list) and isinstance(parsed, list):
        for index, value in enumerate(written):
            yield from lost(value, parsed[index], f"{path}[{index}]")
    elif written != parsed:
        yield f"{path}: {written!r} became {parsed!r}"


@pytest.mark.parametrize("dashboard", DASHBOARDS, ids=lambda path: path.stem)
def test_a_dashboard_follows_the_schema_of_grafana(dashboard: Path) -> None:
    register_default_plugins()
    written = json.loads(dashboard.read_text())
    parsed = json.loads(JSONEncoder().encode(Dashboard.from_json(written)))
    assert list(lost(written, parsed)) == []


def test_alerts_follow_the_schema_of_grafana() -> None:
    register_default_plugins()
    [group] = yaml.safe_load((GRAFANA / "alerts.yaml").read_text())["groups"]
    for rule in group["rules"]:
        for query in rule["data"]:
            # The parser chooses the query's class by its datasource type.
            query["model"]["datasource"] = {"type": query["datasourceUid"], "uid": query["datasourceUid"]}
        parsed = json.loads(JSONEncoder().encode(Rule.from_json(rule)))
        assert list(lost(rule, parsed)) == []
        # Provisioning may expand $labels as an environment variable, and users report that $$labels stays as it is.
        assert "$" not in str(rule["annotations"])


@pytest.mark.parametrize("file", [*DASHBOARDS, GRAFANA / "alerts.yaml"], ids=lambda path: path.stem)
def test_queries_use_only_existing_metrics(file: Path) -> None:
    names = {name.replace(".", "_") + SUFFIXES.get(metric.unit, "") for name, metric in METRICS.items()}
    queried = re.findall(
        r"\b(?:bookstore|db|http|rpc|process|system)_\w+?(?=_bucket|_count|_total|[^\w])", file.read_text()
    )
    labels = {"http_route", "http_response_status_code", "rpc_method", "rpc_status_code", "http_request_method"}
    assert set(queried) - labels - {"system_filesystem_state"} <= names


def test_every_service_in_containers_exports_to_grafana() -> None:
    services = yaml.safe_load((ROOT / "docker-compose.yaml").read_text())["services"]
    lines = (ROOT / "docker/observability.env").read_text().splitlines()
    settings = dict(line.split("=", 1) for line in lines if not line.startswith("#"))
    grafana = urlsplit(settings["OTEL_EXPORTER_OTLP_ENDPOINT"]).hostname
    assert services[grafana]["profiles"] == [settings["COMPOSE_PROFILES"]]
    exporting = {name for name, service in services.items() if settings.keys() & service.get("environment", {}).keys()}
    assert exporting >= {name for name, service in services.items() if "NODE_ID" in service.get("environment", {})}
    assert [
        name for name in exporting if not set(services[grafana]["networks"]) & set(services[name]["networks"])
    ] == []
