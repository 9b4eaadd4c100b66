"""Metrics reach OpenTelemetry with their names, units and labels. This includes gauges registered before start-up."""

import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from importlib.resources import files
from pathlib import Path
from typing import Any

import pytest
from opentelemetry.exporter.otlp.proto.common.metrics_encoder import encode_metrics
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader

from utils.observe import metrics
from utils.observe.metrics import METRICS
from utils.observe.sdk import SdkMeter


@pytest.fixture
def reader(monkeypatch: pytest.MonkeyPatch) -> Iterator[InMemoryMetricReader]:
    monkeypatch.setattr(metrics, "_meter", None)
    monkeypatch.setattr(metrics, "_watched", {})
    reader = InMemoryMetricReader()
    yield reader
    reader.shutdown()


def read(reader: InMemoryMetricReader) -> dict[str, list[tuple[dict[str, Any], Any]]]:
    """Returns each metric's data points as (labels, value) pairs. A histogram's value is its count."""
    data: Any = reader.get_metrics_data()
    found = [
        metric for resource in data.resource_metrics for scope in resource.scope_metrics for metric in scope.metrics
    ]
    assert {metric.name: metric.unit for metric in found}.items() <= {
        name: metric.unit for name, metric in METRICS.items()
    }.items()
    return {
        metric.name: [
            (dict(point.attributes), point.count if hasattr(point, "count") else point.value)
            for point in metric.data.data_points
        ]
        for metric in found
    }


def test_metrics_reach_opentelemetry(reader: InMemoryMetricReader) -> None:
    metrics.watch("bookstore.orders.pending", lambda: 3)
    metrics.record("bookstore.orders.accepted")
    metrics.use(SdkMeter(MeterProvider([reader])))
    metrics.watch_all("bookstore.stock.free", lambda: [(1, {"book": "A"}), (2, {"book": "B"})])
    metrics.record("bookstore.orders.accepted")
    metrics.record("http.server.request.duration", 0.2, {"http.route": "/checkout"})
    assert read(reader) == {
        "bookstore.orders.pending": [({}, 3)],
        "bookstore.orders.accepted": [({}, 1)],
        "bookstore.stock.free": [({"book": "A"}, 1), ({"book": "B"}, 2)],
        "http.server.request.duration": [({"http.route": "/checkout"}, 1)],
    }


def test_each_value_counts_once_in_any_thread(reader: InMemoryMetricReader) -> None:
    metrics.watch("bookstore.orders.pending", lambda: 3)
    metrics.use(SdkMeter(MeterProvider([reader])))

    def record() -> None:
        for _ in range(1_050):
            metrics.record("http.server.request.duration", 0.2)

    with ThreadPoolExecutor(4) as threads:
        for _ in range(4):
            threads.submit(record)
        read(reader)
    assert read(reader)["http.server.request.duration"] == [({}, 4_200)]


def test_the_otlp_exporter_accepts_a_bool(reader: InMemoryMetricReader) -> None:
    metrics.watch("bookstore.circuit_breaker.open", lambda: True)
    metrics.use(SdkMeter(MeterProvider([reader])))
    data: Any = reader.get_metrics_data()
    [metric] = encode_metrics(data).resource_metrics[0].scope_metrics[0].metrics
    assert [point.as_double for point in metric.gauge.data_points] == [1]


def test_standard_metrics_follow_the_semantic_conventions() -> None:
    conventions = Path(str(files("opentelemetry.semconv")))
    text = "".join(page.read_text() for page in conventions.rglob("*_metrics.py"))
    own = {name: metric for name, metric in METRICS.items() if not name.startswith("bookstore.")}
    units = {name: re.search(rf'= "{name}"\n""".*?Unit: (\S+)', text, re.DOTALL) for name in own}
    assert {name: unit and unit[1] for name, unit in units.items()} == {name: one.unit for name, one in own.items()}


def test_each_metric_is_documented() -> None:
    page = (Path(__file__).parents[3] / "docs/operate/observability.md").read_text()
    assert [name for name, metric in METRICS.items() if f"- `{name}` ({metric.kind}): " not in page] == []
