"""Passes log lines to OpenTelemetry once sdk.py has called `use`.

Library logs are not exported. That could cause a loop, because the exporter's own library may log while it exports.
"""

from collections.abc import Callable, Mapping
from typing import Any

_exporters: list[Callable[[Mapping[str, Any]], None]] = []


def use(exporter: Callable[[Mapping[str, Any]], None]) -> None:
    _exporters.append(exporter)


def export(line: Mapping[str, Any]) -> None:
    for exporter in _exporters:
        exporter(line)
