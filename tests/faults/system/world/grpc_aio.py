"""The part of `grpc.aio` that the services use, on the simulated network. All their calls travel on streams."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Any, Final, NoReturn

import grpc

from tests.faults.system.world.loop import HostProcess, current_process
from tests.faults.system.world.network import Connection, Network

_BACKOFF_S_MIN: Final = 0.05
_BACKOFF_S_MAX: Final = 0.5
_BACKOFF_FACTOR: Final = 1.6
_CONNECT_TIMEOUT_MS: Final = 20_000


class Grpc:
    """Its two methods replace the functions of the same names."""

    def __init__(self, network: Network) -> None:
        self.network = network
        self.servers: dict[HostProcess, Server] = {}

    def insecure_channel(self, address: str, options: Sequence[tuple[str, Any]]) -> "Channel":
        connect_timeout_s = dict(options).get("grpc.min_reconnect_backoff_ms", _CONNECT_TIMEOUT_MS) / 1_000
        return Channel(self, address.rpartition(":")[0], connect_timeout_s)

    def server(self, **_: Any) -> "Server":
        server = Server(self.network)
        self.servers[current_process()] = server
        return server


class Server:
    def __init__(self, network: Network) -> None:
        self._network = network
        self._process = current_process()
        self.handlers: dict[str, Any] = {}
        self.running: set[asyncio.Task[None]] = set()
        self.is_stopping = False

    def add_insecure_port(self, address: str) -> int:
        return int(address.rpartition(":")[2])

    def add_generic_rpc_handlers(self, services: Sequence[Any]) -> None:
        for service in services:
            self.handlers.update(service._method_handlers)

    async def start(self) -> None:
        self._network.listeners[self._process.name] = self._process

    async def stop(self, grace_s: float) -> None:
        self.is_stopping = True
        self._network.stop_listening(self._process)
        if self.running:
            await asyncio.wait(self.running, timeout=grace_s)
        for task in self.running:
            task.cancel()


class Channel:
    """Connects on first use. After a failed attempt, calls fail immediately until an attempt succeeds, as in gRPC."""

    def __init__(self, library: Grpc, host: str, connect_timeout_s: float) -> None:
        self._library = library
        self._connect_timeout_s = connect_timeout_s
        self._host = host
        # A channel keeps the address that it has resolved, also while DNS is down.
        self._ip = ""
        self._connection: Connection | None = None
        self._connecting: asyncio.Task[None] | None = None
        self._error = ""
        self._calls: list[Call] = []

    def stream_stream(self, method: str, request_serializer: Any, response_deserializer: Any, **_: Any) -> Any:
        return lambda: self._start(Call(method, request_serializer, response_deserializer))

    stream_unary = stream_stream

    def unary_unary(self, *_: Any, **_options: Any) -> None:
        """A generated stub asks for all its methods, but the services multiplex their unary calls."""

    def get_state(self) -> grpc.ChannelConnectivity:
        if self._connection is not None:
            return grpc.ChannelConnectivity.READY
        if self._error:
            return grpc.ChannelConnectivity.TRANSIENT_FAILURE
        if self._connecting is not None:
            return grpc.ChannelConnectivity.CONNECTING
        return grpc.ChannelConnectivity.IDLE

    async def close(self) -> None:
        if self._connecting is not None:
            self._connecting.cancel()
        self._fail_calls("Channel closed")
        if self._connection is not None:
            self._connection.close(self._connection.client)

    def _start(self, call: "Call") -> "Call":
        self._calls.append(call)
        if self._connection is not None:
            call.open(self._connection, self._library.servers[self._connection.server])
        elif self._error:
            asyncio.get_running_loop().call_soon(call.end, self._error)
        elif self._connecting is None:
            self._connecting = asyncio.create_task(self._connect())
        return call

    async def _connect(self) -> None:
        network = self._library.network
        backoff_s = _BACKOFF_S_MIN
        while self._connection is None:
            try:
                self._ip = self._ip or await network.resolve(self._host)
                self._connection = await network.connect(self._ip, self._connect_timeout_s)
            except OSError as error:
                self._error = f"failed to connect to all addresses; last error: {error}"
                self._fail_calls(self._error)
                await asyncio.sleep(backoff_s)
                backoff_s = min(backoff_s * _BACKOFF_FACTOR, _BACKOFF_S_MAX)
        self._error = ""
        self._connecting = None
        self._connection.client_end.on_failure.append(self._disconnected)
        for call in self._calls:
            if not call.done():
                call.open(self._connection, self._library.servers[self._connection.server])

    def _disconnected(self, why: str) -> None:
        self._connection = None
        self._fail_calls(why)

    def _fail_calls(self, why: str) -> None:
        while self._calls:
            self._calls.pop().end(why)


class Call:
    """The client's side of a stream."""

    def __init__(self, method: str, serialize: Callable[[Any], bytes], deserialize: Callable[[bytes], Any]) -> None:
        self.method = method
        self._serialize = serialize
        self._deserialize = deserialize
        # None marks the end.
        self.responses: asyncio.Queue[bytes | None] = asyncio.Queue()
        self._is_settled = asyncio.Event()
        self._remote: _ServerCall | None = None
        self._is_done = False
        self._error = ""

    def open(self, connection: Connection, server: Server) -> None:
        self._remote = _ServerCall(self, connection, server)
        connection.client_end.send(self._remote.start)
        self._is_settled.set()

    def end(self, error: str) -> None:
        """`error` is empty if the server has ended the stream normally."""
        if not self._is_done:
            self._is_done = True
            self._error = error
            self.responses.put_nowait(None)
            self._is_settled.set()

    async def wait_for_connection(self) -> None:
        await self._is_settled.wait()
        self._raise_if_failed()

    async def write(self, message: Any) -> None:
        if self._is_done:
            raise asyncio.InvalidStateError("RPC already finished.")
        await self.wait_for_connection()
        assert self._remote is not None
        socket = self._remote.connection.client_end
        await socket.write(self._remote.requests.put_nowait, self._serialize(message))
        self._raise_if_failed()
        await asyncio.sleep(0)

    def __aiter__(self) -> AsyncIterator[Any]:
        return self

    async def __anext__(self) -> Any:
        data = await self.responses.get()
        if data is None:
            self._raise_if_failed()
            raise StopAsyncIteration
        return self._deserialize(data)

    def done(self) -> bool:
        return self._is_done

    async def details(self) -> str:
        return self._error

    def cancel(self) -> None:
        why = "Locally cancelled by application!"
        if not self._is_done and self._remote is not None:
            self._remote.connection.client_end.send(self._remote.cancel, why)
        self.end(why)

    def _raise_if_failed(self) -> None:
        if self._error:
            metadata = grpc.aio.Metadata()
            raise grpc.aio.AioRpcError(grpc.StatusCode.UNAVAILABLE, metadata, metadata, self._error, None)


class _ServerCall:
    """The server's side of a stream. It is both the handler's request iterator and its context."""

    def __init__(self, call: Call, connection: Connection, server: Server) -> None:
        self.connection = connection
        self.requests: asyncio.Queue[bytes] = asyncio.Queue()
        self._call = call
        self._server = server
        self._handler = server.handlers[call.method]
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        socket = self.connection.server_end
        if self._server.is_stopping or socket.has_failed:
            socket.send(self._call.end, "Server is shutting down")
            return
        socket.on_failure.append(self.cancel)
        self._task = asyncio.create_task(self._serve())
        self._server.running.add(self._task)
        self._task.add_done_callback(self._server.running.discard)

    def cancel(self, _why: str) -> None:
        if self._task is not None and not self._task.cancelling():
            self._task.cancel()

    def __aiter__(self) -> AsyncIterator[Any]:
        return self

    async def __anext__(self) -> Any:
        return self._handler.request_deserializer(await self.requests.get())

    def auth_context(self) -> dict[str, Any]:
        return {}

    def peer(self) -> str:
        return self.connection.client.name

    async def abort(self, _code: grpc.StatusCode, details: str) -> NoReturn:
        raise grpc.aio.AbortError(details)

    async def _serve(self) -> None:
        error = "Cancelling all calls"
        try:
            await self._run_handler()
            error = ""
        except grpc.aio.AbortError as abort:
            error = str(abort)
        finally:
            self.connection.server_end.send(self._call.end, error)

    async def _run_handler(self) -> None:
        if self._handler.stream_unary is not None:
            await self._handler.stream_unary(self, self)
            return
        async with contextlib.aclosing(self._handler.stream_stream(self, self)) as responses:
            async for response in responses:
                data = self._handler.response_serializer(response)
                await self.connection.server_end.write(self._call.responses.put_nowait, data)
