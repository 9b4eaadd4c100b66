"""The hooks of in_network.py that pass the calls which a process makes through its link."""

import asyncio
from collections.abc import AsyncIterator, Callable, Generator
from functools import partial
from typing import Any, Self

import grpc

from lab.faults.packet_loss import Direction, Link


def wrap_channels(link: Link) -> None:
    def wrap(name: str) -> None:
        create = getattr(grpc.aio, name)
        setattr(grpc.aio, name, lambda *arguments, **options: _Channel(create(*arguments, **options), link))

    wrap("insecure_channel")
    wrap("secure_channel")


class _Channel:
    """A gRPC channel whose unary calls and request streams can lose packets. The services make no other calls."""

    def __init__(self, channel: grpc.aio.Channel, link: Link) -> None:
        self._channel = channel
        self._link = link

    def __getattr__(self, name: str) -> Any:
        return getattr(self._channel, name)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._channel.close()

    def unary_unary(self, *arguments: Any, **options: Any) -> Callable[..., Any]:
        return partial(_call, self._link, self._channel.unary_unary(*arguments, **options))

    def stream_unary(self, *arguments: Any, **options: Any) -> Callable[..., Any]:
        return partial(_Stream, self._link, self._channel.stream_unary(*arguments, **options))

    def stream_stream(self, *arguments: Any, **options: Any) -> Callable[..., Any]:
        return partial(_Stream, self._link, self._channel.stream_stream(*arguments, **options))


def _call(link: Link, method: Any, request: Any, **options: Any) -> Any:
    """Without a fault, the caller gets gRPC's own call. Every fault loses incoming packets."""
    if link.incoming().loss_percent:
        return _lossy_call(link, method, request, **options)
    return method(request, **options)


async def _lossy_call(link: Link, method: Any, request: Any, *, timeout: float | None = None, **options: Any) -> Any:
    deadline = _deadline(timeout)
    await _deliver(link.outgoing(), deadline)
    remaining_s = None if deadline is None else deadline - asyncio.get_running_loop().time()
    response = await method(request, timeout=remaining_s, **options)
    await _deliver(link.incoming(), deadline)
    return response


class _Stream:
    """A streaming call. Its requests can be lost only if they are sent with `write`, as the services do."""

    def __init__(self, link: Link, method: Any, *requests: Any, **options: Any) -> None:
        self._incoming = link.incoming()
        self._outgoing = link.outgoing()
        self._deadline = _deadline(options.get("timeout"))
        self._call = method(*requests, **options)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._call, name)

    def __await__(self) -> Generator[Any, None, Any]:
        return (yield from self._call.__await__())

    def __aiter__(self) -> AsyncIterator[Any]:
        return self

    async def __anext__(self) -> Any:
        response = await anext(aiter(self._call))
        await _deliver(self._incoming, self._deadline)
        return response

    async def read(self) -> Any:
        response = await self._call.read()
        await _deliver(self._incoming, self._deadline)
        return response

    async def write(self, request: Any) -> None:
        await _deliver(self._outgoing, self._deadline)
        await self._call.write(request)


def _deadline(timeout_s: float | None) -> float | None:
    return None if timeout_s is None else asyncio.get_running_loop().time() + timeout_s


async def _deliver(direction: Direction, deadline: float | None) -> None:
    """Raises gRPC's own error if the call's deadline comes before the message."""
    if not direction.loss_percent:
        return
    try:
        async with asyncio.timeout_at(deadline):
            await direction.deliver()
    except TimeoutError:
        nothing = grpc.aio.Metadata()
        raise grpc.aio.AioRpcError(grpc.StatusCode.DEADLINE_EXCEEDED, nothing, nothing, "Deadline Exceeded") from None
