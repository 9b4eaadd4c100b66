"""Starts OpenTelemetry if its standard variables enable it. Otherwise the SDK is not imported."""

import os
import re
from collections.abc import Callable
from dataclasses import replace
from threading import Thread
from typing import Final
from urllib.parse import unquote

from utils.config import ConfigError, from_environment
from utils.observe.config import TelemetryConfig

_EXPORTERS: Final = {
    "OTEL_TRACES_EXPORTER": ("otlp", "console", "none"),
    "OTEL_METRICS_EXPORTER": ("otlp", "prometheus", "console", "none"),
    "OTEL_LOGS_EXPORTER": ("otlp", "none"),
}
# A name, and a value of printable ASCII without the characters that must be percent-encoded.
_HEADER: Final = re.compile(r'[A-Za-z0-9_.-]+ *=((?![";\\])[ -~])*')
# The final flush must be short, because a container is killed 10 s after it is asked to stop.
STOP_S_MAX: Final = 1.0


_stop: Callable[[], None] | None = None


def start_telemetry(service: str, node_id: str) -> None:
    """Raises ConfigError if an OTEL_* variable is invalid."""
    global _stop  # noqa: PLW0603 a process has one SDK
    config = from_environment(TelemetryConfig)
    traces = _exporters("OTEL_TRACES_EXPORTER", config.traces, config.traces_endpoint or config.endpoint)
    metrics = _exporters("OTEL_METRICS_EXPORTER", config.metrics, config.metrics_endpoint or config.endpoint)
    logs = _exporters("OTEL_LOGS_EXPORTER", config.logs, config.logs_endpoint or config.endpoint)
    if config.is_disabled or not (traces or metrics or logs):
        return
    _check_headers()
    from utils.observe import sdk  # noqa: PLC0415 importing the SDK costs time and memory

    _stop = sdk.start(replace(config, traces=traces, metrics=metrics, logs=logs), service, node_id)


def stop_telemetry() -> None:
    """Flushes pending telemetry, and waits at most STOP_S_MAX for the collector."""
    if _stop is not None:
        stopping = Thread(target=_stop, name="telemetry", daemon=True)
        stopping.start()
        stopping.join(STOP_S_MAX)


def _check_headers() -> None:
    """Raises ConfigError for a malformed header. The SDK would log such a header, which usually holds an API key."""
    for signal in ("", "TRACES_", "METRICS_", "LOGS_"):
        name = f"OTEL_EXPORTER_OTLP_{signal}HEADERS"
        for header in filter(None, (part.strip(" ") for part in os.environ.get(name, "").split(","))):
            if not (_HEADER.fullmatch(header) and re.fullmatch("[ -~]*", unquote(header))):
                raise ConfigError(f"{name} must be name=value pairs, separated by commas, with percent-encoded values")


def _exporters(name: str, named: tuple[str, ...], endpoint: str) -> tuple[str, ...]:
    """Returns the exporters to use.

    Exporting is off unless an environment variable turns it on. This differs from OpenTelemetry's default.
    """
    if unknown := set(named) - set(_EXPORTERS[name]):
        raise ConfigError(f"{name} must be of {', '.join(_EXPORTERS[name])}, not {', '.join(sorted(unknown))}")
    if not named and endpoint:
        return ("otlp",)
    return tuple(exporter for exporter in named if exporter != "none")
