"""Runs a Prometheus server for tests, and evaluates the queries of the dashboards and alerts as Grafana would."""

import json
import operator
import shutil
import subprocess
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import httpx
import yaml

from bookstore.launcher.system import free_ports
from deploy.compose_file import ROOT
from tests.e2e.telemetry.remote_write import remote_write
from tests.support.needs import needs
from tests.support.waiting import eventually
from utils.cluster.topology import HOST

PROGRAM: Final = shutil.which("prometheus")
needs_prometheus = needs(
    "prometheus", is_there=PROGRAM is not None, otherwise="Debian's package prometheus is not installed"
)

INTERVAL_S: Final = 2
_GRAFANA: Final = ROOT / "docker/grafana"
# The queries of each panel, and each alert's rule, by title.
PANELS: Final[dict[str, list[dict[str, Any]]]] = {
    panel["title"]: panel["targets"]
    for dashboard in _GRAFANA.glob("*.json")
    for panel in json.loads(dashboard.read_text())["panels"]
    if panel["datasource"]["type"] == "prometheus"
}
ALERTS: Final[dict[str, dict[str, Any]]] = {
    rule["title"]: rule
    for group in yaml.safe_load((_GRAFANA / "alerts.yaml").read_text())["groups"]
    for rule in group["rules"]
}
# Grafana's variables, for a time range of half an hour. A name comes before any name that is its prefix.
_VARIABLES: Final = {
    "$__rate_interval_ms": "600000",
    "$__rate_interval": "10m",
    "$__range_s": "1800",
    "$__range": "30m",
}


class Prometheus:
    def __init__(self, http: httpx.Client, reports: list[bytes]) -> None:
        self._http = http
        self._reports = reports
        self._pushed = len(reports)

    def is_ready(self) -> bool:
        try:
            return self._http.get("/-/ready").is_success
        except httpx.TransportError:
            return False

    def query(self, query: str, **variables: str) -> list[tuple[dict[str, str], float]]:
        """Returns the labels and the value of each series. `range="5s"` overrides `$__range`."""
        self._push()
        for name, default in _VARIABLES.items():
            query = query.replace(name, variables.get(name.removeprefix("$__"), default))
        body = self._http.post("/api/v1/query", data={"query": query}).json()
        assert body["status"] == "success", (query, body)
        return [(series["metric"], float(series["value"][1])) for series in body["data"]["result"]]

    def number(self, query: str) -> float:
        """Returns the value of the only series, or 0 if there is none."""
        return next((value for _, value in self.query(query)), 0.0)

    def panel(self, title: str, **variables: str) -> dict[str, float]:
        """Returns the panel's current values by legend. Raises AssertionError if a legend appears twice."""
        shown: dict[str, float] = {}
        for target in PANELS[title]:
            for labels, value in self.query(target["expr"], **variables):
                legend = target["legendFormat"]
                for name, text in labels.items():
                    legend = legend.replace("{{" + name + "}}", text)
                assert legend not in shown, f"{title} shows {legend} twice"
                shown[legend] = value
        return shown

    def alerts(self, thresholds: Mapping[str, float]) -> set[str]:
        """Returns the titles of the alerts whose condition holds now. `thresholds` overrides some, by title."""
        found = set()
        for title, rule in ALERTS.items():
            query, condition = (step["model"] for step in rule["data"])
            evaluator = condition["conditions"][0]["evaluator"]
            compare, threshold = getattr(operator, evaluator["type"]), thresholds.get(title, evaluator["params"][0])
            series = self.query(query["expr"])
            if any(compare(value, threshold) for _, value in series) or not (series or rule.get("noDataState") == "OK"):
                found.add(title)
        return found

    def _push(self) -> None:
        for report in self._reports[self._pushed :]:
            response = self._http.post("/api/v1/write", content=remote_write(report))
            assert response.is_success, response.text
            self._pushed += 1


@contextmanager
def running_prometheus(
    directory: Path, *, targets: Iterable[tuple[str, str, int]] = (), reports: list[bytes] | None = None
) -> Iterator[Prometheus]:
    """Scrapes each (service, node, port) of `targets`, and receives the OTLP reports that are added to `reports`."""
    assert PROGRAM is not None
    directory.mkdir()
    scraped = [
        {"targets": [f"{HOST}:{port}"], "labels": {"job": service, "instance": node}} for service, node, port in targets
    ]
    config = {
        "global": {"scrape_interval": f"{INTERVAL_S}s"},
        "scrape_configs": [{"job_name": "bookstore", "static_configs": scraped}],
    }
    (directory / "prometheus.yaml").write_text(yaml.safe_dump(config))
    port = free_ports(["prometheus"])["prometheus"]
    command = [
        PROGRAM,
        "--config.file=prometheus.yaml",
        "--storage.tsdb.path=data",
        "--web.enable-remote-write-receiver",
        f"--web.listen-address={HOST}:{port}",
    ]
    with (directory / "log").open("wb") as log:
        process = subprocess.Popen(command, cwd=directory, stdout=log, stderr=log)
    try:
        with httpx.Client(base_url=f"http://{HOST}:{port}", trust_env=False, timeout=60) as http:
            prometheus = Prometheus(http, [] if reports is None else reports)
            eventually(prometheus.is_ready, "Prometheus is ready")
            yield prometheus
    finally:
        process.terminate()
        process.wait(30)
