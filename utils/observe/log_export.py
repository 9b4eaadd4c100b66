"""Passes log lines to OpenTelemetry once sdk.py has called `use`.

Log lines of libraries are not exported, because exporting a line could make the exporter's library log another one.
"""

from collections.abc import Callable, Mapping
from typing import Any

_exporters: list[Callable[[Mapping[str, Any]], None]] = []


def use(export: Callable[[Mapping[str, Any]], None]) -> None:
    _exporters.append(export)


def processor(_logger: Any, _method: str, event: Any) -> Any:
    for export in _exporters:
        export(event)
    return event
