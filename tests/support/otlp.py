"""A fake OpenTelemetry collector that receives OTLP over HTTP, for tests and benchmarks."""

import gzip
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Self

from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import ExportMetricsServiceRequest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.trace.v1.trace_pb2 import Span as SpanMessage, Status

from utils.cluster.topology import HOST


class Span:
    """A span, and the process that recorded it."""

    def __init__(self, process: str, message: SpanMessage) -> None:
        self.process = process
        self.name = message.name
        self.trace_id = message.trace_id.hex()
        self.span_id = message.span_id.hex()
        self.parent_id = message.parent_span_id.hex()
        self.began_at = message.start_time_unix_nano
        self.ended_at = message.end_time_unix_nano
        self.is_error = message.status.code == Status.STATUS_CODE_ERROR
        self.attributes = {one.key: _value(one.value) for one in message.attributes}

    def __repr__(self) -> str:
        return f"{self.process}: {self.name} ({self.span_id} in {self.parent_id or 'none'})"


class _Server(ThreadingHTTPServer):
    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignores connection errors, which occur when a process is stopped during an export."""
        if not isinstance(sys.exception(), ConnectionError):
            super().handle_error(request, client_address)


class OtlpReceiver:
    """Stores request bodies and parses them only on demand, so that it barely affects benchmarks."""

    def __init__(self) -> None:
        self.traces: list[bytes] = []
        self.metrics: list[bytes] = []
        self.logs: list[bytes] = []
        self.authorizations: set[str | None] = set()
        authorizations = self.authorizations
        kept = {"/v1/traces": self.traces, "/v1/metrics": self.metrics, "/v1/logs": self.logs}

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                if self.headers.get("Content-Encoding") == "gzip":
                    body = gzip.decompress(body)
                authorizations.add(self.headers.get("Authorization"))
                kept[self.path].append(body)
                self.send_response(200)
                self.send_header("Content-Type", "application/x-protobuf")
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, format: str, *arguments: Any) -> None:  # noqa: A002 the name of the base class
                """Logs nothing."""

        self._server = _Server((HOST, 0), Handler)
        self._server.daemon_threads = True
        self.settings = {"OTEL_EXPORTER_OTLP_ENDPOINT": f"http://{HOST}:{self._server.server_port}"}

    def __enter__(self) -> Self:
        threading.Thread(target=self._server.serve_forever, name="otlp", daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._server.shutdown()
        self._server.server_close()

    def spans(self, trace_id: str = "") -> list[Span]:
        """Returns the spans of one trace, or of all traces, in the order in which they began."""
        found = [
            Span(process, message)
            for body in tuple(self.traces)
            for resource in ExportTraceServiceRequest.FromString(body).resource_spans
            for process in [_process(resource.resource.attributes)]
            for scope in resource.scope_spans
            for message in scope.spans
            if not trace_id or message.trace_id.hex() == trace_id
        ]
        return sorted(found, key=lambda span: span.began_at)

    def measured(self) -> dict[str, set[str]]:
        """Returns the names of the metrics that each process has sent."""
        found: dict[str, set[str]] = {}
        for body in tuple(self.metrics):
            for resource in ExportMetricsServiceRequest.FromString(body).resource_metrics:
                names = found.setdefault(_process(resource.resource.attributes), set())
                names.update(metric.name for scope in resource.scope_metrics for metric in scope.metrics)
        return found


def _value(value: Any) -> Any:
    kind = value.WhichOneof("value")
    return [_value(each) for each in value.array_value.values] if kind == "array_value" else getattr(value, kind)


def _process(attributes: Any) -> str:
    return next(str(one.value.string_value) for one in attributes if one.key == "service.instance.id")
