"""Converts an OTLP report to a request of Prometheus's remote-write protocol.

Debian's Prometheus cannot receive OTLP. Remote write is also a push, and has the same pitfalls: samples keep the
sender's timestamps, and nothing marks a series as stale when its process dies.
"""

import struct
from collections.abc import Iterator
from itertools import accumulate
from typing import Any, Final

from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import ExportMetricsServiceRequest

_UNITS: Final = {"s": "_seconds", "By": "_bytes"}


def remote_write(report: bytes) -> bytes:
    """Returns a WriteRequest in Snappy's block format, as one uncompressed literal."""
    request = b""
    for resource in ExportMetricsServiceRequest.FromString(report).resource_metrics:
        process = _labels(resource.resource.attributes)
        target = {"job": process["service_name"], "instance": process["service_instance_id"]}
        for metric in (metric for scope in resource.scope_metrics for metric in scope.metrics):
            for point in getattr(metric, metric.WhichOneof("data")).data_points:
                for labels, value in _samples(metric, point):
                    request += _series(target | _labels(point.attributes) | labels, value, point.time_unix_nano)
    return _varint(len(request)) + b"\xfc" + struct.pack("<I", len(request) - 1) + request


def _samples(metric: Any, point: Any) -> Iterator[tuple[dict[str, str], float]]:
    name = metric.name.replace(".", "_") + _UNITS.get(metric.unit, "")
    if not metric.HasField("histogram"):
        yield {"__name__": name + "_total" * metric.sum.is_monotonic}, getattr(point, point.WhichOneof("value"))
        return
    yield {"__name__": f"{name}_count"}, point.count
    for bound, count in zip([*point.explicit_bounds, "+Inf"], accumulate(point.bucket_counts), strict=True):
        yield {"__name__": f"{name}_bucket", "le": str(bound)}, count


def _labels(attributes: Any) -> dict[str, str]:
    return {one.key.replace(".", "_"): str(getattr(one.value, one.value.WhichOneof("value"))) for one in attributes}


def _series(labels: dict[str, str], value: float, at_ns: int) -> bytes:
    pairs = (_field(1, name.encode()) + _field(2, text.encode()) for name, text in sorted(labels.items()) if text)
    sample = b"\x09" + struct.pack("<d", value) + b"\x10" + _varint(at_ns // 1_000_000)
    return _field(1, b"".join(_field(1, pair) for pair in pairs) + _field(2, sample))


def _field(number: int, content: bytes) -> bytes:
    return bytes([number << 3 | 2]) + _varint(len(content)) + content


def _varint(number: int) -> bytes:
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + _varint(number >> 7)
