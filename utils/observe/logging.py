"""Structured logs on standard error: each line is a JSON object with a constant message and fields.

The lines of a traced request have the ids of its trace and span. LOG_FORMAT=text gives shorter lines (log_text.py).

Routine lines about one order are written in batches (log_buffer.py), with the time at which they were logged. Any other
line is written immediately, after the lines that are waiting. SIGKILL therefore loses only the newest routine lines.
With LOG_LEVEL=DEBUG, routine lines are written immediately too. At any level, a library's line joins the next batch if
another thread takes too long to write.

No code logs card data. As a second safeguard, fields with the names of secrets are masked.
"""

import atexit
import json
import logging
import math
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cache, cached_property, lru_cache, partial
from types import ModuleType
from typing import Any

import msgspec

from utils.config import ConfigError, from_environment, variable
from utils.imports import hidden
from utils.observe import bugs, log_export, log_order, log_text, metrics, recording, tracing
from utils.observe.log_buffer import LogBuffer
from utils.observe.telemetry import start_telemetry

_MASKED = frozenset({"card", "card_number", "number", "cvv", "iban", "bank_account", "password", "api_key", "secret"})
_ROUTINE_LEVELS = ("debug", "info")
# `json.dumps` would build an encoder for each line.
_ENCODER = json.JSONEncoder(default=repr, check_circular=False)

_Render = Callable[[dict[str, Any]], str]


@dataclass(frozen=True)
class LogConfig:
    # DEBUG and INFO messages from libraries are shown only if this level is DEBUG.
    level: str = variable(
        "LOG_LEVEL", default="INFO", choices=("DEBUG", "INFO", "WARNING", "WARN", "ERROR", "CRITICAL")
    )
    recording_file: str = variable("RECORDING_FILE", default="")
    # `json` has every field, for programs. `text` has short, aligned lines, for people.
    format: str = variable("LOG_FORMAT", default="json", choices=("json", "text"))


class _Line(msgspec.Struct):
    fields: dict[str, Any]
    level: str
    at_ns: int
    parents: tracing.Traceparents
    is_from_library: bool


_buffer: LogBuffer[_Line] | None = None
_level = ""
_configured_at = -math.inf


@cache
def _structlog() -> ModuleType:
    import structlog  # noqa: PLC0415 - it is slow to import, and most commands log nothing

    # Commands and scripts do not call `configure_logging`. If rich is installed, structlog's default tracebacks show
    # local variables, which may hold keys and customers' data.
    if not structlog.is_configured():
        structlog.dev.ConsoleRenderer.get_active().exception_formatter = structlog.dev.plain_traceback
    return structlog


class _Logger:
    """structlog's logger, with a shortcut for the default level. An order logs two dozen lines at that level."""

    @cached_property
    def _full(self) -> Any:
        return _structlog().get_logger()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._full, name)

    def debug(self, event: str, *arguments: Any, **fields: Any) -> None:
        if _level != "INFO":
            self._full.debug(event, *arguments, **fields)

    def info(self, event: str, *arguments: Any, **fields: Any) -> None:
        if _level == "INFO" and not arguments:
            fields["event"] = event
            _collect(None, "info", fields)
        else:
            self._full.info(event, *arguments, **fields)


def configure_logging(service: str, node_id: str) -> None:
    """Sets up logging and telemetry; call it first in every `__main__`.

    Raises ConfigError for an invalid LOG_LEVEL or LOG_FORMAT. Tracebacks do not show local variables.
    """
    global _buffer, _level, _configured_at  # noqa: PLW0603 a process has one log
    config = from_environment(LogConfig)
    recording.start(config.recording_file, node_id)
    render = log_text.render if config.format == "text" else _json_line
    _buffer = LogBuffer(partial(_write, render, service, node_id))
    _level = level = config.level
    _configured_at = time.monotonic()
    atexit.register(_buffer.flush)
    # Only the console renderer of structlog uses rich.
    with hidden("rich"):
        structlog = _structlog()
    structlog.configure(
        processors=[_collect],
        wrapper_class=structlog.make_filtering_bound_logger(logging.getLevelName(level)),
        logger_factory=structlog.ReturnLoggerFactory(),
        cache_logger_on_first_use=True,
    )
    logging.basicConfig(handlers=[_LibraryLines()], level=level if level == "DEBUG" else "WARNING", force=True)
    try:
        start_telemetry(service, node_id)
    except ConfigError as error:
        # Warn instead of failing, because the invalid OTEL_* variables may be meant for another program.
        get_logger().warning("telemetry stays off", why=str(error))


def get_logger() -> Any:
    """Use it like this: `log.info("order enqueued", order_id=..., epoch=...)`. Never change a logged value later."""
    return _Logger()


def debug_is_on() -> bool:
    """Lets a hot path skip the work of preparing a debug line."""
    return _level == "DEBUG"


def uptime_s() -> float:
    """Returns the time since `configure_logging`, or infinity in a program that is not a service."""
    return time.monotonic() - _configured_at


def flush_logs() -> None:
    if _buffer is not None:
        _buffer.flush()


def _collect(_logger: Any, level: str, fields: Any, *, is_from_library: bool = False) -> str:
    """The only processor of structlog. It does as little as possible, and leaves the rest to `_write`."""
    assert _buffer is not None
    if "exc_info" in fields:
        error = _exception(fields["exc_info"])
        if error and level in ("error", "critical"):
            bugs.record(error)
        if error and bugs.is_reported(error):
            fields[bugs.REPORTED_FIELD] = True
        if error and (order_id := fields.get("order_id") or log_order.order_of(error)):
            fields["order_id"] = order_id
        fields = _structlog().processors.format_exc_info(None, level, fields)
    if level not in _ROUTINE_LEVELS:
        metrics.record("bookstore.log.lines", 1, {"level": level})
        if str(fields["event"]).startswith("alarm"):
            metrics.record("bookstore.alarms")
    line = _Line(fields, level, time.time_ns(), tracing.here(), is_from_library)
    if is_from_library:
        _buffer.add_from_library(line)
        return ""
    _buffer.add(line)
    if _level == "DEBUG" or level not in _ROUTINE_LEVELS or "order_id" not in fields:
        _buffer.flush()
    return ""


def _exception(exc_info: object) -> BaseException | None:
    """`exc_info` is an exception, a result of `sys.exc_info`, or whether to log the exception that is being handled."""
    if exc_info is True:
        return sys.exception()
    error = exc_info[1] if isinstance(exc_info, tuple) else exc_info
    return error if isinstance(error, BaseException) else None


class _LibraryLines(logging.Handler):
    """Gives the lines of libraries, which use the standard `logging` module, the same format."""

    def handle(self, record: logging.LogRecord) -> bool:
        # Overriding `emit` would hold the handler's lock while waiting for the buffer's, which could deadlock.
        try:
            message = record.getMessage()
        except (TypeError, ValueError):
            message = str(record.msg)
        fields = {"event": message, "exc_info": record.exc_info}
        _collect(None, record.levelname.lower(), fields, is_from_library=True)
        return True


def _write(render: _Render, service: str, node_id: str, lines: Sequence[_Line]) -> None:
    text = "".join(_rendered(render, _completed(service, node_id, line)) for line in lines)
    # Ignore errors, so that a node with a full disk can still transfer its leadership.
    with suppress(OSError, ValueError):
        sys.stderr.write(text)
        sys.stderr.flush()


def _completed(service: str, node_id: str, line: _Line) -> dict[str, Any]:
    """Returns all fields of the line, with the message first, and exports it."""
    fields = {"event": line.fields.get("event", ""), **line.fields, "service": service, "node_id": node_id}
    # A log line gets a trace id only if it concerns exactly one traced order.
    if len(line.parents) == 1:
        _, fields["trace_id"], fields["span_id"], _ = line.parents[0].split("-")
    fields["level"] = line.level
    seconds, nanoseconds = divmod(line.at_ns, 1_000_000_000)
    fields["timestamp"] = f"{_utc(seconds)}.{nanoseconds // 1_000:06}Z"
    for name in _MASKED.intersection(fields):
        fields[name] = "***"
    if not line.is_from_library:
        log_export.export(fields)
    return fields


@lru_cache(maxsize=1)
def _utc(seconds: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds))


def _json_line(fields: dict[str, Any]) -> str:
    return _ENCODER.encode(fields) + "\n"


def _rendered(render: _Render, fields: dict[str, Any]) -> str:
    try:
        return render(fields)
    except (TypeError, ValueError, RuntimeError):
        # One value that the format cannot represent must not cost the whole batch.
        return render({name: str(value) for name, value in fields.items()})
