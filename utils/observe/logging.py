"""Structured logs on standard error: each line is a JSON object with a constant message and fields.

The lines of a traced request have the ids of its trace and span.

No code logs card data. As a second safeguard, fields with the names of secrets are masked.
"""

import logging
import sys
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, TextIO, cast

import structlog

from utils.config import ConfigError, from_environment, variable
from utils.observe import log_export, metrics, recording, tracing
from utils.observe.telemetry import start_telemetry

_MASKED = frozenset({"card", "card_number", "number", "cvv", "iban", "bank_account", "password", "api_key", "secret"})


def _mask(_logger: Any, _method: str, event: Any) -> Any:
    for name in _MASKED & event.keys():
        event[name] = "***"
    return event


def _measure(_logger: Any, _method: str, event: Any) -> Any:
    if event["level"] not in ("debug", "info"):
        metrics.record("bookstore.log.lines", 1, {"level": event["level"]})
    if str(event["event"]).startswith("alarm"):
        metrics.record("bookstore.alarms")
    return event


class _StandardError:
    """Writes to stderr and ignores errors, so that a node with a full disk can still transfer its leadership."""

    def write(self, text: str) -> None:
        with suppress(OSError):
            sys.stderr.write(text)

    def flush(self) -> None:
        with suppress(OSError):
            sys.stderr.flush()


@dataclass(frozen=True)
class LogConfig:
    # DEBUG and INFO messages from libraries are shown only if this level is DEBUG.
    level: str = variable(
        "LOG_LEVEL", default="INFO", choices=("DEBUG", "INFO", "WARNING", "WARN", "ERROR", "CRITICAL")
    )
    recording_file: str = variable("RECORDING_FILE", default="")


def configure_logging(service: str, node_id: str) -> None:
    """Sets up logging and telemetry; call it first in every `__main__`. Raises ConfigError for an invalid LOG_LEVEL.

    Tracebacks do not show local variables.
    """
    config = from_environment(LogConfig)
    level = config.level
    recording.start(config.recording_file, node_id)

    def identify(_logger: Any, _method: str, event: Any) -> Any:
        event.update(service=service, node_id=node_id)
        # A log line gets a trace id only if it concerns exactly one traced order.
        if len(parents := tracing.here()) == 1:
            _, event["trace_id"], event["span_id"], _ = parents[0].split("-")
        return event

    shared: list[Any] = [
        identify,
        structlog.processors.add_log_level,
        _measure,
        structlog.processors.TimeStamper(fmt="iso", utc=True),
        _mask,
        structlog.processors.format_exc_info,
    ]
    structlog.configure(
        processors=[*shared, log_export.processor, structlog.processors.JSONRenderer()],
        wrapper_class=structlog.make_filtering_bound_logger(logging.getLevelName(level)),
        logger_factory=structlog.WriteLoggerFactory(cast("TextIO", _StandardError())),
        cache_logger_on_first_use=True,
    )
    # Libraries use the standard `logging` module. Give their lines the same format.
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(
        structlog.stdlib.ProcessorFormatter(
            foreign_pre_chain=shared,
            processors=[
                structlog.stdlib.ProcessorFormatter.remove_processors_meta,
                structlog.processors.JSONRenderer(),
            ],
        )
    )
    logging.basicConfig(handlers=[handler], level=level if level == "DEBUG" else "WARNING", force=True)
    try:
        start_telemetry(service, node_id)
    except ConfigError as error:
        # Warn instead of failing, because the invalid OTEL_* variables may be meant for another program.
        get_logger().warning("telemetry stays off", why=str(error))


def get_logger() -> Any:
    """Use it like this: `log.info("order enqueued", order_id=..., epoch=...)`."""
    return structlog.get_logger()
