"""A process exports telemetry over HTTP or gRPC, and only if the standard OTEL_* variables enable the export."""

import subprocess
import sys
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

import grpc
import pytest

from tests.support.otlp import OtlpReceiver
from utils.cluster.topology import HOST
from utils.config import ConfigError
from utils.observe.telemetry import start_telemetry

RECORD_AND_EXIT = """
from utils.observe import metrics, tracing
from utils.observe.logging import configure_logging, get_logger
from utils.observe.telemetry import stop_telemetry
configure_logging("a service", "a node")
with tracing.request("GET /", "", {}):
    get_logger().info("a line of a request")
get_logger().info("a line of no request")
metrics.record("bookstore.orders.accepted")
stop_telemetry()
"""
SIGNALS = {"trace", "metrics", "logs"}


def run(settings: Mapping[str, str]) -> str:
    """Runs the sample program with `settings` as its environment, and returns its log."""
    process = subprocess.run(
        [sys.executable, "-c", RECORD_AND_EXIT], env=dict(settings), capture_output=True, text=True, check=True
    )
    return process.stderr


@contextmanager
def grpc_receiver() -> Iterator[tuple[int, set[str]]]:
    """Yields the port of a fake OTLP gRPC collector and the set of signals that the collector has received."""
    received = set()

    class Handler(grpc.GenericRpcHandler):
        def service(self, details: Any) -> Any:
            received.add(details.method.split(".")[3])
            return grpc.unary_unary_rpc_method_handler(lambda _request, _context: b"")

    server = grpc.server(ThreadPoolExecutor(2), [Handler()])
    port = server.add_insecure_port(f"{HOST}:0")
    server.start()
    yield port, received
    server.stop(None).wait()


def test_everything_is_exported_by_http() -> None:
    with OtlpReceiver() as receiver:
        logged = run(receiver.settings)
    [span] = receiver.spans()
    assert (span.name, span.process) == ("GET /", "a node")
    assert f'"trace_id": "{span.trace_id}", "span_id": "{span.span_id}"' in logged
    assert b"bookstore.orders.accepted" in b"".join(receiver.metrics)
    assert bytes.fromhex(span.trace_id) in b"".join(receiver.logs)
    assert b"a line of no request" not in b"".join(receiver.logs)


@pytest.mark.parametrize(
    ("headers", "sent"), [("", None), ("a=b, authorization=Basic%20c2VjcmV0==", "Basic c2VjcmV0==")]
)
def test_headers_are_sent_and_empty_settings_count_as_unset(headers: str, sent: str | None) -> None:
    with OtlpReceiver() as receiver:
        logged = run({**receiver.settings, "OTEL_EXPORTER_OTLP_PROTOCOL": "", "OTEL_EXPORTER_OTLP_HEADERS": headers})
    assert receiver.authorizations == {sent}
    assert "warning" not in logged
    assert "c2VjcmV0" not in logged


@pytest.mark.parametrize("headers", ["Authorization: Bearer secret", 'key="secret"', "a=b,secret", "key=secret%0Ax"])
def test_a_malformed_header_is_refused_without_showing_it(monkeypatch: pytest.MonkeyPatch, headers: str) -> None:
    monkeypatch.setenv("OTEL_TRACES_EXPORTER", "console")
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_HEADERS", headers)
    with pytest.raises(ConfigError, match="OTEL_EXPORTER_OTLP_HEADERS must be") as refusal:
        start_telemetry("a service", "a node")
    assert "secret" not in str(refusal.value)


def test_everything_is_exported_by_grpc() -> None:
    with grpc_receiver() as (port, received):
        run({"OTEL_EXPORTER_OTLP_ENDPOINT": f"http://{HOST}:{port}", "OTEL_EXPORTER_OTLP_PROTOCOL": "grpc"})
    assert received == SIGNALS


@pytest.mark.parametrize(("signal", "service"), [("TRACES", "trace"), ("METRICS", "metrics"), ("LOGS", "logs")])
def test_a_signal_may_have_its_own_protocol(signal: str, service: str) -> None:
    with grpc_receiver() as (port, received), OtlpReceiver() as receiver:
        prefix = f"OTEL_EXPORTER_OTLP_{signal}"
        run({**receiver.settings, f"{prefix}_PROTOCOL": "grpc", f"{prefix}_ENDPOINT": f"http://{HOST}:{port}"})
    by_http = {"trace": receiver.traces, "metrics": receiver.metrics, "logs": receiver.logs}
    assert (received, {name for name, bodies in by_http.items() if bodies}) == ({service}, SIGNALS - {service})


def test_nothing_is_exported_if_it_is_disabled() -> None:
    with OtlpReceiver() as receiver:
        run({**receiver.settings, "OTEL_SDK_DISABLED": "true"})
        run({**receiver.settings, **{f"OTEL_{signal}_EXPORTER": "none" for signal in ("TRACES", "METRICS", "LOGS")}})
    assert receiver.traces + receiver.metrics + receiver.logs == []


def test_opentelemetry_is_not_imported_unless_it_is_enabled() -> None:
    code = (
        "import sys; from utils.observe.logging import configure_logging; configure_logging('a', 'b');"
        "import orchestrator.composition, order_executor.node, utils.rpc.service;"
        "sys.exit(any(name.startswith('opentelemetry') for name in sys.modules))"
    )
    subprocess.run([sys.executable, "-c", code], check=True, env={})


@pytest.mark.parametrize("name", ["OTEL_TRACES_EXPORTER", "OTEL_METRICS_EXPORTER", "OTEL_LOGS_EXPORTER"])
def test_an_unknown_exporter_is_named(monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    monkeypatch.setenv(name, "otlp,zipkin")
    with pytest.raises(ConfigError, match=f"{name}.*not zipkin"):
        start_telemetry("a service", "a node")


def test_unsupported_settings_leave_telemetry_off_without_a_crash() -> None:
    logged = run({"OTEL_TRACES_EXPORTER": "zipkin", "OTEL_EXPORTER_OTLP_PROTOCOL": "http/json"})
    assert "telemetry stays off" in logged
