"""Runs a Prometheus server for tests. It scrapes the same metrics that a deployment sends to Grafana by OTLP."""

import json
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import yaml

from bookstore.launcher.system import HOST, free_ports
from tests.support.waiting import eventually

PROGRAM = shutil.which("prometheus")


class Prometheus:
    def __init__(self, http: httpx.Client) -> None:
        self._http = http

    def is_ready(self) -> bool:
        try:
            return self._http.get("/-/ready").is_success
        except httpx.TransportError:
            return False

    def query_series(self, query: str) -> list[dict[str, Any]]:
        """Returns the series of an instant query. Raises AssertionError if Prometheus rejects the query."""
        body = self._http.get("/api/v1/query", params={"query": query}).json()
        assert body["status"] == "success", (query, body)
        found: list[dict[str, Any]] = body["data"]["result"]
        return found

    def number(self, query: str) -> float:
        """Returns the value of the only series, or 0 if there is none."""
        found = self.query_series(query)
        return float(found[0]["value"][1]) if found else 0.0


@contextmanager
def running_prometheus(directory: Path, targets: Mapping[str, tuple[str, int]]) -> Iterator[Prometheus]:
    """`targets` maps each process to its service and the port of its /metrics."""
    assert PROGRAM is not None
    directory.mkdir()
    scraped = [
        {"targets": [f"{HOST}:{port}"], "labels": {"job": service, "instance": name}}
        for name, (service, port) in targets.items()
    ]
    config = {
        "global": {"scrape_interval": "1s"},
        "scrape_configs": [{"job_name": "bookstore", "static_configs": scraped}],
    }
    (directory / "prometheus.yaml").write_text(yaml.safe_dump(config))
    port = free_ports(["prometheus"])["prometheus"]
    command = [
        PROGRAM,
        "--config.file=prometheus.yaml",
        "--storage.tsdb.path=data",
        f"--web.listen-address={HOST}:{port}",
    ]
    with (directory / "log").open("wb") as log:
        process = subprocess.Popen(command, cwd=directory, stdout=log, stderr=log)
    try:
        with httpx.Client(base_url=f"http://{HOST}:{port}", trust_env=False) as http:
            prometheus = Prometheus(http)
            eventually(prometheus.is_ready, "Prometheus is ready")
            yield prometheus
    finally:
        process.terminate()
        process.wait(30)


def panel_queries(dashboard: Path) -> list[tuple[str, str]]:
    """Returns the panel title and the expression of each Prometheus query in the dashboard."""
    return [
        (panel["title"], target["expr"])
        for panel in json.loads(dashboard.read_text())["panels"]
        for target in panel["targets"]
        if panel["datasource"]["type"] == "prometheus"
    ]


def alert_queries(rules: Path) -> list[tuple[str, str]]:
    return [
        (rule["title"], rule["data"][0]["model"]["expr"])
        for group in yaml.safe_load(rules.read_text())["groups"]
        for rule in group["rules"]
    ]
