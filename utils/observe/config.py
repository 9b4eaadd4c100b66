"""OpenTelemetry's standard environment variables."""

from dataclasses import dataclass
from typing import Final

from utils.config import variable

_PROTOCOLS: Final = ("http/protobuf", "grpc")


@dataclass(frozen=True)
class TelemetryConfig:
    """See https://opentelemetry.io/docs/specs/otel/configuration/sdk-environment-variables."""

    is_disabled: bool = variable("OTEL_SDK_DISABLED", default=False)
    # OTEL_TRACES_EXPORTER, OTEL_METRICS_EXPORTER and OTEL_LOGS_EXPORTER are lists of exporter names.
    traces: tuple[str, ...] = variable("OTEL_TRACES_EXPORTER", default=())
    metrics: tuple[str, ...] = variable("OTEL_METRICS_EXPORTER", default=())
    logs: tuple[str, ...] = variable("OTEL_LOGS_EXPORTER", default=())
    endpoint: str = variable("OTEL_EXPORTER_OTLP_ENDPOINT", default="")
    traces_endpoint: str = variable("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", default="")
    metrics_endpoint: str = variable("OTEL_EXPORTER_OTLP_METRICS_ENDPOINT", default="")
    logs_endpoint: str = variable("OTEL_EXPORTER_OTLP_LOGS_ENDPOINT", default="")
    protocol: str = variable("OTEL_EXPORTER_OTLP_PROTOCOL", default="http/protobuf", choices=_PROTOCOLS)
    # A signal's own protocol overrides OTEL_EXPORTER_OTLP_PROTOCOL.
    traces_protocol: str = variable("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", default="", choices=_PROTOCOLS)
    metrics_protocol: str = variable("OTEL_EXPORTER_OTLP_METRICS_PROTOCOL", default="", choices=_PROTOCOLS)
    logs_protocol: str = variable("OTEL_EXPORTER_OTLP_LOGS_PROTOCOL", default="", choices=_PROTOCOLS)
    # The default matches the export delay for spans. The SDK's own default of 1 s is so short that most batches would
    # contain logs from just one order.
    logs_delay_ms: int = variable("OTEL_BLRP_SCHEDULE_DELAY", default=5_000, minimum=0)
    metrics_interval_ms: float = variable("OTEL_METRIC_EXPORT_INTERVAL", default=60_000.0, minimum=1)
    prometheus_host: str = variable("OTEL_EXPORTER_PROMETHEUS_HOST", default="localhost")
    prometheus_port: int = variable("OTEL_EXPORTER_PROMETHEUS_PORT", default=9464, minimum=1, maximum=65535)
    # Disk usage is reported for the file system that this directory is on.
    data_dir: str = variable("DATA_DIR", default="")
