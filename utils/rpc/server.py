"""The RPC server, which serves each unary method both over plain gRPC and on a multiplexed stream."""

import asyncio
import contextlib
import inspect
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from functools import partial
from typing import Any, NoReturn, cast

import grpc
from google.protobuf.message import DecodeError
from grpc_health.v1 import health, health_pb2
from grpc_reflection.v1alpha import reflection

from utils.config import ConfigError, from_environment
from utils.identity.certificate import Certificate
from utils.identity.spiffe import Identity
from utils.observe import bugs, tracing
from utils.observe.counters import count, counters
from utils.observe.logging import get_logger
from utils.pb import introspection_pb2, introspection_pb2_grpc, multiplex_pb2, multiplex_pb2_grpc
from utils.pb.servicers import add_servicers
from utils.rpc import errors
from utils.rpc.dispatch import CallContext, GrpcContext, run_unary
from utils.rpc.fragments import CALL_FRAGMENT_BYTES, Reassembly, fragments_of, needs_fragments
from utils.rpc.gate import authenticate, authorise, cannot_serve, certificate_of, check_caller, record_denial
from utils.rpc.outbox import Outbox
from utils.rpc.probes import ProbeConfig, ProbeServer
from utils.rpc.transport import SERVER_OPTIONS, Credentials, DeferredTls, bind, listen, own_credentials
from utils.runtime import endless_loops
from utils.runtime.delays import timeout_growth
from utils.runtime.retries import keep_running, retry
from utils.runtime.tasks import Tasks
from utils.runtime.version import VERSION

log = get_logger()

# The timeout that applies if the caller sets no deadline.
TIMEOUT_S_DEFAULT = 30.0
# The maximum number of concurrent calls per multiplexed stream. No service needs nearly this many.
CALLS_RUNNING_MAX = 4_096
# A gRPC method handler stores a streaming method in one of these attributes.
_STREAMS = ("unary_stream", "stream_unary", "stream_stream")
# The time that calls in flight get on their clear-text connections after the switch.
_SWITCH_GRACE_S = 5.0


class RpcServer:
    """Serves gRPC services on one address, and HTTP health checks on HEALTH_PORT if that is set.

    server = RpcServer("0.0.0.0:50051", node_id="order_queue_1")
    add_servicers(server, servicer)
    await server.start()
    """

    def __init__(self, bind_address: str, *, node_id: str, credentials: Credentials | None = None) -> None:
        """Raises ConfigError if the certificate belongs to another node."""
        credentials = credentials or own_credentials()
        self.node_id = node_id
        self.credentials = credentials
        self._identity = credentials.identity
        if self._identity is not None and self._identity.node_id != node_id:
            raise ConfigError(f"the certificate in TLS_DIR is for {self._identity.uri}, and this process is {node_id}")
        self._grpc_server = grpc.aio.server(options=SERVER_OPTIONS)
        # After a switch to TLS, the server that has served clear text.
        self._replaced_server: grpc.aio.Server | None = None
        self._grpc_handlers: list[grpc.GenericRpcHandler] = []
        self._tasks = Tasks()
        self._handlers: dict[str, Any] = {}
        self._health = health.aio.HealthServicer()
        self._services: list[str] = []
        self._stopping = asyncio.Event()
        self._introspection = _Introspection(node_id)
        add_servicers(self, self._health, self._introspection, _Multiplex(self._respond, self._stopping))
        self._bind_address = bind_address
        self._host = bind_address.rpartition(":")[0].strip("[]")
        self._is_serving = self._has_fallback = False
        self._is_recovering: Callable[[], bool] = lambda: False
        self._probe_port = from_environment(ProbeConfig).port
        self._probes = ProbeServer(
            {
                "/livez": lambda: True,
                "/readyz": self._is_ready,
                "/readyz?full": lambda: self._is_serving and not self._stopping.is_set(),
            }
        )
        self.port = bind(self._grpc_server, bind_address, credentials)

    def add_generic_rpc_handlers(self, handlers: Sequence[grpc.GenericRpcHandler]) -> None:
        """Does nothing, because generated code also passes the same methods to `add_registered_method_handlers`."""

    def add_registered_method_handlers(self, service: str, handlers: dict[str, Any]) -> None:
        """Generated code calls this method for each servicer."""
        self._services.append(service)
        wrapped: dict[str, Any] = {}
        for name, handler in handlers.items():
            method = f"/{service}/{name}"
            if handler.unary_unary is not None:
                self._handlers[method] = handler
                # Have gRPC pass the request as raw bytes. If gRPC decoded it, a malformed request would fail with
                # UNKNOWN and log a traceback.
                wrapped[name] = grpc.unary_unary_rpc_method_handler(self._unary(method))
            else:
                kind = next(kind for kind in _STREAMS if getattr(handler, kind) is not None)
                wrapped[name] = handler._replace(**{kind: self._stream(method, getattr(handler, kind))})
        self._grpc_handlers.append(grpc.method_handlers_generic_handler(service, wrapped))
        self._grpc_server.add_generic_rpc_handlers(self._grpc_handlers[-1:])

    async def start(self) -> None:
        """Starts accepting calls. The health service reports NOT_SERVING until `set_serving(True)`."""
        # The reflection servicer takes a copy of the service list, so all services must be registered by now.
        add_servicers(self, reflection.aio.ReflectionServicer([*self._services, reflection.SERVICE_NAME]))
        await self.set_serving(False)
        await self._grpc_server.start()
        if self._identity is None and isinstance(self.credentials, DeferredTls):
            self._tasks.start(keep_running(self._switch_to_tls, self.credentials))
        if self._probe_port is not None:
            await self._probes.start(self._host, self._probe_port)
        log.info("serving", address=self._bind_address, port=self.port)

    async def set_serving(self, serving: bool, part: str = "") -> None:
        """Sets the health status (grpc.health.v1) of the service named `part`.

        If `part` is omitted, sets the status of the process and all its services.
        """
        if not part:
            self._is_serving = serving
        status = health_pb2.HealthCheckResponse.SERVING if serving else health_pb2.HealthCheckResponse.NOT_SERVING
        for name in [part] if part else ["", *self._services]:
            await self._health.set(name, status)

    async def report_health(self, is_healthy: Callable[[], bool], changed: Callable[[], Awaitable[object]]) -> None:
        """Keeps the health status current until it is cancelled. `changed` waits until `is_healthy` may differ."""
        while True:
            await self.set_serving(is_healthy())
            if self._is_serving == is_healthy():
                await changed()

    def report_problem(self, problem: Callable[[], str]) -> None:
        """Adds a source to this process's list of problems, which IntrospectionService serves and `status` shows.

        `problem` returns the rest of a sentence that begins with the process's name, or "" while all is well.
        The list always includes the recent bugs (utils/observe/bugs.py).
        """
        self._introspection.sources.append(problem)

    def report_keys(self, fingerprints: list[str]) -> None:
        """Lets `status` check that a cluster's nodes can decrypt each other's data. The first key encrypts."""
        self._introspection.key_fingerprints = fingerprints

    def stay_ready(self) -> None:
        """Keeps GET /readyz at 200 whatever the health status, for a service with fallbacks for its dependencies."""
        self._has_fallback = True

    def report_recovery(self, is_recovering: Callable[[], bool]) -> None:
        """Fails GET /readyz while the node counts in no majority, so that Kubernetes evicts none of its peers."""
        self._is_recovering = is_recovering

    def _is_ready(self) -> bool:
        return (self._is_serving or self._has_fallback) and not self._is_recovering() and not self._stopping.is_set()

    async def stop(self, grace_s: float = 2.0) -> None:
        """Rejects new calls, and gives calls in flight `grace_s` seconds to finish."""
        self._stopping.set()
        await self._health.enter_graceful_shutdown()
        await self._tasks.close()
        if self._replaced_server is not None:
            await self._replaced_server.stop(0)
        await self._grpc_server.stop(grace_s)
        self._probes.close()

    async def _switch_to_tls(self, credentials: DeferredTls) -> None:
        """gRPC cannot change the credentials of a port, so a second server takes the port over."""
        await credentials.until_switched()
        self._identity = credentials.identity
        self._replaced_server = self._grpc_server
        self._tasks.start(self._replaced_server.stop(_SWITCH_GRACE_S))
        await retry(self._check_port_is_free, on=OSError)
        server = grpc.aio.server(handlers=self._grpc_handlers, options=SERVER_OPTIONS)
        bind(server, f"{self._host}:{self.port}", credentials)
        self._grpc_server = server
        await server.start()
        log.info("serving with mutual TLS from now on", port=self.port)

    async def _check_port_is_free(self) -> None:
        """Raises OSError. gRPC would log each failed attempt to bind as an error."""
        listen(self._host, self.port).close()

    async def _respond(self, method: str, data: bytes, caller: Certificate | None, timeout_s: float) -> bytes:
        """Takes and returns serialized messages. Raises ServiceError."""
        if caller is None and self._replaced_server is not None:
            # The connection is from before the switch. A caller with a certificate repeats the call on a new one.
            cannot_serve(errors.Unavailable(errors.STOPPING), method, None)
        return await self.dispatch(method, data, authenticate(self._identity, caller, method), timeout_s)

    async def dispatch(
        self, method: str, data: bytes, identity: Identity | None, timeout_s: float, *, relay: Identity | None = None
    ) -> bytes:
        """Authorises and runs a call. Raises ServiceError."""
        authorise(self._identity, identity, method, relay)
        handler = self._handlers.get(method)
        if handler is None:
            cannot_serve(errors.Unimplemented(f"{method} is not served here"), method, identity)
        try:
            request = handler.request_deserializer(data)
        except Exception:  # noqa: BLE001 the type of the error depends on the deserializer
            cannot_serve(errors.InvalidArgument(f"{method}: the request cannot be decoded"), method, identity)
        try:
            response: bytes = await run_unary(method, partial(_serialized, handler), request, timeout_s, identity)
        except errors.PermissionDenied as error:
            record_denial(error, method, identity)
            raise
        return response

    def _unary(self, method: str) -> Callable[[bytes, Any], Any]:
        async def handle(data: bytes, context: GrpcContext) -> bytes:
            remaining = cast("float | None", context.time_remaining())
            timeout_s = TIMEOUT_S_DEFAULT if remaining is None else remaining
            try:
                parents = [str(value) for name, value in context.invocation_metadata() or () if name == "traceparent"]
                with tracing.received(parents, method):
                    return await self._respond(method, data, certificate_of(context, method), timeout_s)
            except errors.ServiceError as error:
                await _abort(context, error)

        return handle

    def _stream(self, method: str, behaviour: Callable[[Any, Any], Any]) -> Callable[[Any, Any], Any]:
        async def check(context: GrpcContext) -> None:
            try:
                check_caller(self._identity, certificate_of(context, method), method)
            except errors.ServiceError as error:
                await _abort(context, error)

        async def generate(request: Any, context: GrpcContext) -> Any:
            await check(context)
            try:
                async with contextlib.aclosing(behaviour(request, context)) as responses:
                    async for response in responses:
                        yield response
            finally:
                self._stream_ended()

        async def handle(request: Any, context: GrpcContext) -> Any:
            await check(context)
            try:
                return await behaviour(request, context)
            finally:
                self._stream_ended()

        return generate if inspect.isasyncgenfunction(behaviour) else handle

    def _stream_ended(self) -> None:
        """A caller closes its stream when it switches to TLS. Its calls must not wait for the next poll."""
        if isinstance(self.credentials, DeferredTls):
            self.credentials.look_for_switch()


async def _abort(context: GrpcContext, error: errors.ServiceError) -> NoReturn:
    status = errors.to_status(error)
    context.set_trailing_metadata((("grpc-status-details-bin", status.SerializeToString()),))
    code = next(code for code in grpc.StatusCode if code.value[0] == status.code)
    await context.abort(code, status.message)
    raise AssertionError("abort raises")


class _Introspection(introspection_pb2_grpc.IntrospectionServiceServicer):
    def __init__(self, node_id: str) -> None:
        self._node_id = node_id
        self.sources: list[Callable[[], str]] = []
        self.key_fingerprints: list[str] = []

    async def GetCounters(self, request: Any, context: CallContext) -> introspection_pb2.GetCountersResponse:
        texts = [source() for source in self.sources]
        found = [text for text in texts if text] + endless_loops.problems() + bugs.problems()
        growth = timeout_growth()
        return introspection_pb2.GetCountersResponse(
            node_id=self._node_id,
            counters=counters(),
            problems=found,
            version=VERSION,
            key_fingerprints=self.key_fingerprints,
            timeout_growth=growth and introspection_pb2.TimeoutGrowth(seconds=growth.seconds, cause=growth.cause),
        )


# A _Respond function takes the method, the request, the caller's certificate and the timeout in seconds.
_Respond = Callable[[str, bytes, Certificate | None, float], Awaitable[bytes]]


class _Multiplex(multiplex_pb2_grpc.MultiplexServiceServicer):
    """Serves the streams on which clients batch their unary calls."""

    def __init__(self, respond: _Respond, stopping: asyncio.Event) -> None:
        self._respond = respond
        self._stopping = stopping

    async def Exchange(
        self, request_iterator: AsyncIterator[multiplex_pb2.CallBatch], context: GrpcContext
    ) -> AsyncIterator[multiplex_pb2.OutcomeBatch]:
        calls = _StreamCalls(self._respond, self._stopping, certificate_of(context))
        for part in (calls.read(request_iterator), calls.drained()):
            calls.tasks.start(part).add_done_callback(lambda _: calls.outbox.close())
        try:
            while messages := await calls.outbox.take():
                batch = multiplex_pb2.OutcomeBatch()
                for message in messages:
                    if isinstance(message, multiplex_pb2.Outcome):
                        batch.outcomes.append(message)
                    else:
                        batch.MergeFrom(message)
                if needs_fragments(batch.ByteSize(), CALL_FRAGMENT_BYTES):
                    for fragment in fragments_of(batch.SerializeToString(), CALL_FRAGMENT_BYTES):
                        yield multiplex_pb2.OutcomeBatch(fragment=fragment)
                else:
                    yield batch
        finally:
            await calls.tasks.close()


class _StreamCalls:
    """The calls running on one stream. Closing the stream cancels the calls, because their responses cannot be sent."""

    def __init__(self, respond: _Respond, stopping: asyncio.Event, caller: Certificate | None) -> None:
        self._respond = respond
        self._stopping = stopping
        self._caller = caller
        self._identity = caller.identity if caller else None
        self.tasks = Tasks()
        self._running: dict[int, asyncio.Task[None]] = {}
        # The outbox holds call results, and the responses to pings and fragments.
        self.outbox: Outbox[multiplex_pb2.Outcome | multiplex_pb2.OutcomeBatch] = Outbox()

    async def read(self, batches: AsyncIterator[multiplex_pb2.CallBatch]) -> None:
        """Reads calls from the stream and starts a handler for each, until the caller closes the stream."""
        reassembly = Reassembly()
        async for batch in batches:
            count("rpc.server.messages")
            self._handle(batch)
            if batch.HasField("fragment"):
                self.outbox.put(multiplex_pb2.OutcomeBatch(acknowledges_fragment=True))
                try:
                    if (large := reassembly.add(batch.fragment)) is not None:
                        self._handle(multiplex_pb2.CallBatch.FromString(large))
                except (ValueError, DecodeError) as error:
                    log.warning("this process closed a stream with invalid fragments", why=str(error))
                    return

    async def drained(self) -> None:
        """Waits until the server is stopping and all calls in flight have finished."""
        await self._stopping.wait()
        if self._running:
            await asyncio.wait(self._running.values())

    def _handle(self, batch: multiplex_pb2.CallBatch) -> None:
        for call in batch.calls:
            self._running[call.id] = self.tasks.start(self._run(call))
        for call_id in batch.cancelled:
            if task := self._running.pop(call_id, None):
                task.cancel()
        if batch.HasField("ping"):
            self.outbox.put(multiplex_pb2.OutcomeBatch(pong=batch.ping))

    async def _run(self, call: multiplex_pb2.Call) -> None:
        outcome = multiplex_pb2.Outcome(id=call.id)
        try:
            if self._stopping.is_set():
                cannot_serve(errors.Unavailable(errors.STOPPING), call.method, self._identity)
            if len(self._running) > CALLS_RUNNING_MAX:
                overload = errors.ResourceExhausted(f"{CALLS_RUNNING_MAX} calls are running on this stream")
                cannot_serve(overload, call.method, self._identity)
            timeout_s = call.timeout_ms / 1_000 if call.timeout_ms else TIMEOUT_S_DEFAULT
            with tracing.received(call.traceparents, call.method):
                outcome.response = await self._respond(call.method, call.request, self._caller, timeout_s)
        except errors.ServiceError as error:
            outcome.status = errors.to_status(error).SerializeToString()
        except asyncio.CancelledError:
            # The caller cancelled the call. Swallow the exception: if it were re-raised, its traceback would keep the
            # request in memory until the next cancellation.
            return
        finally:
            self._running.pop(call.id, None)
        is_acknowledgement = not outcome.response and not outcome.status
        delay_s = call.acknowledgement_delay_ms / 1_000 if is_acknowledgement else 0.0
        self.outbox.put(outcome, len(outcome.response), delay_s=delay_s)


async def _serialized(handler: Any, request: object, context: CallContext) -> Any:
    """A method that returns no response has a bug like any other. Its caller must not wait as if for an outage."""
    return handler.response_serializer(await handler.unary_unary(request, context))
