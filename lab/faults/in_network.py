"""The hooks that pass a process's gRPC messages and incoming HTTP requests through its link (packet_loss.py).

The services contain no fault injection code. `python -m lab.faults.in_network order_queue` patches the servers and the
gRPC channels, and then runs the module. Unlike the hooks of in_process.py, these are installed from the start, because
a partition must not restart its process. While there is no fault, they only read a byte for each message.
"""

import asyncio
import contextlib
import inspect
import os
import runpy
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from typing import Any, Final

from lab.faults.hook_settings import LINK_FILE, PROTOCOL
from lab.faults.packet_loss import Direction, Link
from utils.imports import no_garbage_collection

# Reading a held HTTP request stops after this many parts, so that an upload cannot fill the memory.
_PARTS_HELD_MAX: Final = 16

_Handler = Callable[..., Any]


def install(link: Link, protocol: str) -> None:
    """Imports only the libraries that the process uses anyway."""
    from lab.faults import in_channels  # noqa: PLC0415

    in_channels.wrap_channels(link)
    if protocol == "http":
        _wrap_http_server(link)
    else:
        _wrap_grpc_server(link)


def _wrap_http_server(link: Link) -> None:
    from utils.api import http_server  # noqa: PLC0415

    module: Any = http_server
    create = module.http_server
    module.http_server = lambda app, **options: create(_lossy_app(app, link), **options)


def _lossy_app(app: _Handler, link: Link) -> _Handler:
    from utils.runtime.tasks import background  # noqa: PLC0415

    async def serve(scope: Any, receive: Any, send: Callable[[Any], Awaitable[None]]) -> None:
        outgoing = link.outgoing()

        async def send_lossily(message: Any) -> None:
            await outgoing.deliver()
            await send(message)

        incoming = link.incoming()
        if not incoming.loss_percent:
            await app(scope, receive, send_lossily)
            return
        request = _HeldRequest()
        async with background(request.read(receive)):
            await incoming.deliver()
            if request.is_abandoned:
                # On a real network, this client could not have connected. The server still expects a response.
                await send({"type": "http.response.start", "status": 408, "headers": []})
                await send({"type": "http.response.body", "body": b""})
            else:
                await app(scope, request.messages.get, send_lossily)

    return serve


class _HeldRequest:
    """An HTTP request that is read ahead, because ASGI reports a disconnect only after the body."""

    def __init__(self) -> None:
        self.messages: asyncio.Queue[Any] = asyncio.Queue(_PARTS_HELD_MAX)
        self.is_abandoned = False

    async def read(self, receive: Callable[[], Awaitable[Any]]) -> None:
        while (message := await receive())["type"] != "http.disconnect":
            await self.messages.put(message)
        self.is_abandoned = True
        # Every further read of the application gets the disconnect.
        while True:
            await self.messages.put(message)


def _wrap_grpc_server(link: Link) -> None:
    from utils.rpc.server import RpcServer  # noqa: PLC0415

    def wrap(name: str) -> None:
        create = getattr(RpcServer, name)
        setattr(RpcServer, name, lambda *arguments: _lossy_handler(create(*arguments), link))

    wrap("_unary")
    wrap("_stream")


def _lossy_handler(handler: _Handler, link: Link) -> _Handler:
    async def arrived(request: Any) -> Any:
        if isinstance(request, AsyncIterator):
            return _LossyRequests(request, link.incoming())
        await link.incoming().deliver()
        return request

    async def respond(request: Any, context: Any) -> Any:
        response = await handler(await arrived(request), context)
        await link.outgoing().deliver()
        return response

    async def generate(request: Any, context: Any) -> AsyncIterator[Any]:
        outgoing = link.outgoing()
        async with contextlib.aclosing(handler(await arrived(request), context)) as responses:
            async for response in responses:
                await outgoing.deliver()
                yield response

    return generate if inspect.isasyncgenfunction(handler) else respond


class _LossyRequests(AsyncIterator[Any]):
    def __init__(self, requests: AsyncIterator[Any], incoming: Direction) -> None:
        self._requests = requests
        self._incoming = incoming

    async def __anext__(self) -> Any:
        request = await anext(self._requests)
        await self._incoming.deliver()
        return request


def _main() -> None:
    try:
        link = Link(Path(os.environ[LINK_FILE]))
    except OSError:
        # The shop must start on a full disk too. The lab reports the missing hooks when a fault needs them.
        pass
    else:
        with no_garbage_collection():
            install(link, os.environ[PROTOCOL])
    del sys.argv[0]
    runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    _main()
