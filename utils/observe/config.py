"""OpenTelemetry's standard environment variables."""

from dataclasses import dataclass
from typing import Final

from utils.config import variable

_PROTOCOLS: Final = ("http/protobuf", "grpc")


@dataclass(frozen=True)
class TelemetryConfig:
    """https://opentelemetry.io/docs/specs/otel/configuration/sdk-environment-variables says what they mean."""

    is_disabled: bool = variable("OTEL_SDK_DISABLED", default=False)
    # The names of exporters.
    traces: tuple[str, ...] = variable("OTEL_TRACES_EXPORTER", default=())
    metrics: tuple[str, ...] = variable("OTEL_METRICS_EXPORTER", default=())
    logs: tuple[str, ...] = variable("OTEL_LOGS_EXPORTER", default=())
    endpoint: str = variable("OTEL_EXPORTER_OTLP_ENDPOINT", default="")
    traces_endpoint: str = variable("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", default="")
    metrics_endpoint: str = variable("OTEL_EXPORTER_OTLP_METRICS_ENDPOINT", default="")
    logs_endpoint: str = variable("OTEL_EXPORTER_OTLP_LOGS_ENDPOINT", default="")
    protocol: str = variable("OTEL_EXPORTER_OTLP_PROTOCOL", default="http/protobuf", choices=_PROTOCOLS)
    # As long as spans wait. After a second, which is the SDK's default, most requests would be for a single order.
    logs_delay_ms: int = variable("OTEL_BLRP_SCHEDULE_DELAY", default=5_000, minimum=0)
    prometheus_host: str = variable("OTEL_EXPORTER_PROMETHEUS_HOST", default="localhost")
    prometheus_port: int = variable("OTEL_EXPORTER_PROMETHEUS_PORT", default=9464, minimum=1, maximum=65535)
    # The disk to watch.
    data_dir: str = variable("DATA_DIR", default="")
