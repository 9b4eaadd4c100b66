"""Implements tracing, metrics and log export with OpenTelemetry's SDK. Import this module only if telemetry is on."""

import shutil
import time
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack, suppress
from datetime import datetime
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Any, Final

import psutil
from opentelemetry.context import Context
from opentelemetry.exporter.prometheus import PrometheusMetricReader
from opentelemetry.logs import Logger, LogRecord, SeverityNumber
from opentelemetry.metrics import CallbackOptions, Observation
from opentelemetry.sdk.logs import LoggerProvider
from opentelemetry.sdk.logs.export import BatchLogRecordProcessor
from opentelemetry.sdk.metrics import MeterProvider, export
from opentelemetry.sdk.resources import OTELResourceDetector, Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, ConsoleSpanExporter
from prometheus_client import start_http_server

from utils.config import ConfigError
from utils.observe import log_export, metrics, tracing
from utils.observe.config import TelemetryConfig
from utils.observe.metrics import METRICS, Figure, Labels
from utils.observe.sdk_tracer import SCOPE, SdkTracer, context_of

_SEVERITIES: Final = {
    "warning": SeverityNumber.WARN,
    "error": SeverityNumber.ERROR,
    "critical": SeverityNumber.FATAL,
}
# OpenTelemetry's log records have dedicated fields for these keys, so the keys are not repeated as attributes.
_RECORD_FIELDS: Final = frozenset({"event", "level", "timestamp", "trace_id", "span_id", "service", "node_id"})
# The histogram buckets range from 1 ms (a fast call) to 30 s (an order that is delayed by a service restart).
_BUCKETS_S: Final = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30)
# The maximum number of values to buffer for each combination of metric and labels. Flushing a larger buffer would stall
# the event loop.
_WAITING_VALUES_MAX: Final = 100
# How long a report may take to pass through a collector.
_EXPORT_DELAY_S: Final = 5


def start(config: TelemetryConfig, service: str, node_id: str) -> Callable[[], None]:
    """Starts the SDK, and returns a function that flushes it and shuts it down.

    The SDK itself reads the variables for endpoints, headers, sampling and batch sizes.
    """
    own = {"service.name": service, "service.instance.id": node_id}
    # The variables OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES override these defaults.
    process = Resource.create(own | dict(OTELResourceDetector().detect().attributes))
    ending = ExitStack()
    # Create the metric readers before starting anything else, because this step fails if the Prometheus port is in use.
    readers = [_metric_reader(exporter, config) for exporter in config.metrics]
    if config.traces:
        spans = TracerProvider(resource=process, shutdown_on_exit=False)
        ending.callback(spans.shutdown)
        for exporter in config.traces:
            if exporter == "console":
                sink = ConsoleSpanExporter()
            else:
                sink = _otlp("trace_exporter.OTLPSpanExporter", config.traces_protocol or config.protocol)
            spans.add_span_processor(BatchSpanProcessor(sink))
        tracing.use(SdkTracer(spans))
    if readers:
        meters = MeterProvider(readers, resource=process, shutdown_on_exit=False)
        ending.callback(meters.shutdown)
        metrics.use(SdkMeter(meters))
        _measure_process(config)
    if config.logs:
        lines = LoggerProvider(process, shutdown_on_exit=False)
        ending.callback(lines.shutdown)
        exporter = _otlp("log_exporter.OTLPLogExporter", config.logs_protocol or config.protocol)
        lines.add_log_record_processor(BatchLogRecordProcessor(exporter, schedule_delay_millis=config.logs_delay_ms))
        log_export.use(partial(_export_line, lines.get_logger(SCOPE)))
    return ending.close


def _export_line(logger: Logger, line: Mapping[str, Any]) -> None:
    """Exports warnings, errors and the lines of traced requests. Exporting every line would cost too much CPU."""
    if "trace_id" not in line and line["level"] not in _SEVERITIES:
        return
    # The line may have waited in a buffer, so its time and its span are not the current ones.
    is_traced = "trace_id" in line
    logger.emit(
        LogRecord(
            timestamp=round(datetime.fromisoformat(line["timestamp"]).timestamp() * 1e6) * 1_000,
            context=context_of(f"00-{line['trace_id']}-{line['span_id']}-01") if is_traced else Context(),
            severity_text=line["level"],
            severity_number=_SEVERITIES.get(line["level"], SeverityNumber.INFO),
            body=line["event"],
            attributes={
                name: value if isinstance(value, str | int | float) else str(value)
                for name, value in line.items()
                if name not in _RECORD_FIELDS
            },
        )
    )


class SdkMeter:
    """Buffers recorded values and passes them to the SDK in batches.

    Calling the SDK in a tight loop is several times cheaper than making the same calls one at a time during order
    processing.

    Every value is converted to a float. The OTLP exporter drops a whole report if one value has a type that it does not
    expect, such as bool.
    """

    def __init__(self, provider: MeterProvider) -> None:
        # Each run of a process counts its alarms in a new series. Otherwise an alarm at start-up would be invisible,
        # because Prometheus could not tell it from the same count before the restart.
        self._own_labels: dict[str, Labels] = {"bookstore.alarms": {"started": time.time_ns() // 1_000_000}}
        self._meter = provider.get_meter(SCOPE)
        self._instruments = {
            name: self._instrument(name) for name, metric in METRICS.items() if metric.kind == "histogram"
        }
        # One buffer for each combination of metric name and labels. Any thread may append to a buffer or flush it.
        self._waiting: defaultdict[tuple[Any, ...], deque[float]] = defaultdict(deque)

    def record(self, name: str, value: float, labels: Labels) -> None:
        values = self._waiting[name, *labels.items()]
        values.append(value)
        if len(values) >= _WAITING_VALUES_MAX:
            self._flush(name, dict(labels), values)

    def watch(self, name: str, read: Callable[[], Iterable[Figure]]) -> None:
        metric = METRICS[name]

        def observe(_options: CallbackOptions) -> Iterable[Observation]:
            # Flush the buffers here. The SDK runs this callback before it collects the other instruments, so the
            # flushed values are included in the same export.
            for (recorded, *labels), values in tuple(self._waiting.items()):
                self._flush(recorded, dict(labels), values)
            return [Observation(float(value), labels) for value, labels in read()]

        create: Any = {
            "gauge": self._meter.create_observable_gauge,
            "counter": self._meter.create_observable_counter,
            "up-down counter": self._meter.create_observable_up_down_counter,
        }[metric.kind]
        create(name, [observe], metric.unit, metric.meaning)

    def _flush(self, name: str, labels: Labels, values: deque[float]) -> None:
        if (record := self._instruments.get(name)) is None:
            record = self._instruments[name] = self._instrument(name)
        labels = {**labels, **self._own_labels.get(name, {})}
        with suppress(IndexError):
            while True:
                record(float(values.popleft()), labels)

    def _instrument(self, name: str) -> Callable[[float, Labels], None]:
        metric = METRICS[name]
        if metric.kind == "counter":
            return self._meter.create_counter(name, metric.unit, metric.meaning).add
        if metric.kind == "up-down counter":
            return self._meter.create_up_down_counter(name, metric.unit, metric.meaning).add
        return self._meter.create_histogram(
            name, metric.unit, metric.meaning, explicit_bucket_boundaries_advisory=_BUCKETS_S
        ).record


def _metric_reader(exporter: str, config: TelemetryConfig) -> export.MetricReader:
    if exporter == "console":
        return export.PeriodicExportingMetricReader(export.ConsoleMetricExporter())
    if exporter == "otlp":
        sink = _otlp("metric_exporter.OTLPMetricExporter", config.metrics_protocol or config.protocol)
        return export.PeriodicExportingMetricReader(sink)
    try:
        start_http_server(config.prometheus_port, config.prometheus_host)
    except OSError as error:
        raise ConfigError(f"OTEL_EXPORTER_PROMETHEUS_PORT {config.prometheus_port}: {error.strerror}") from None
    return PrometheusMetricReader()


def _otlp(name: str, protocol: str) -> Any:
    """Creates an OTLP exporter, without importing the other protocol's. The SDK has no public way to choose one."""
    module, _, exporter = name.partition(".")
    package = "grpc" if protocol == "grpc" else "http"
    return getattr(import_module(f"opentelemetry.exporter.otlp.proto.{package}.{module}"), exporter)()


def _measure_process(config: TelemetryConfig) -> None:
    # Prometheus needs an initial zero to detect a counter's first increase.
    for name in ("bookstore.alarms", "bookstore.retries", "bookstore.connections.open"):
        metrics.record(name, 0)
    for level in ("warning", "error"):
        metrics.record("bookstore.log.lines", 0, {"level": level})
    # Prometheus repeats a pushed value for five minutes, even if its process is dead. Queries check this time instead.
    valid_s = 2 * config.metrics_interval_ms / 1_000 + _EXPORT_DELAY_S
    metrics.watch("bookstore.report.expiry", lambda: time.time() + valid_s)
    started_at = time.monotonic()
    metrics.watch("process.uptime", lambda: time.monotonic() - started_at)
    metrics.watch("process.cpu.time", time.process_time)
    metrics.watch("process.memory.usage", lambda: psutil.Process().memory_info().rss)
    if config.data_dir:
        metrics.watch_all("system.filesystem.usage", partial(_disk, Path(config.data_dir)))


def _disk(data: Path) -> list[Figure]:
    usage = shutil.disk_usage(data)
    return [(size, {"system.filesystem.state": state}) for state, size in (("used", usage.used), ("free", usage.free))]
