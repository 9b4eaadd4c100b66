"""Neither side of a connection depends on its peer to say goodbye, or to return soon."""

import asyncio
import contextlib
import os
import socket
import struct
import sys
from typing import Any

import psutil
import pytest

from tests.support.relay import Relay
from tests.support.rpc.payment_double import PaymentDouble
from tests.support.rpc.serving import Get, serve, stub_of
from utils.rpc import errors
from utils.rpc.channel import Channel
from utils.rpc.transport import SERVER_OPTIONS, open_channel


class NameServer(asyncio.DatagramProtocol):
    """Knows no name until `has_record` is set. Every name then has the address 127.0.0.1 (RFC 1035, section 4.1)."""

    has_record = False

    def connection_made(self, transport: Any) -> None:
        self._transport = transport

    def datagram_received(self, data: bytes, addr: Any) -> None:
        question = data[12 : data.index(b"\0", 12) + 5]
        is_answered = self.has_record and question.endswith(b"\0\1\0\1")
        header = data[:2] + struct.pack("!5H", 0x8180 if self.has_record else 0x8183, 1, is_answered, 0, 0)
        answer = struct.pack("!3HIH4B", 0xC00C, 1, 1, 0, 4, 127, 0, 0, 1) if is_answered else b""
        self._transport.sendto(header + question + answer, addr)


async def test_a_name_that_returns_is_resolved_without_waiting_for_the_backoff_of_grpc(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("utils.rpc.peer.REOPEN_S", 0)
    server = await serve(PaymentDouble())
    udp, dns = await asyncio.get_running_loop().create_datagram_endpoint(NameServer, ("127.0.0.1", 0))
    address = f"dns://127.0.0.1:{udp.get_extra_info('sockname')[1]}/peer.test:{server.port}"
    with contextlib.closing(udp):
        async with contextlib.aclosing(Channel(address)) as channel:
            with pytest.raises(errors.Unreachable):
                await stub_of(channel).GetPayment(Get(), timeout=20)
            dns.has_record = True
            await stub_of(channel).GetPayment(Get(), timeout=20)
    await server.stop(0)


async def test_a_server_ends_the_calls_of_a_client_that_died_silently(monkeypatch: pytest.MonkeyPatch) -> None:
    faster = [(name, value // 50 if name.endswith("_ms") else value) for name, value in SERVER_OPTIONS]
    monkeypatch.setattr("utils.rpc.server.SERVER_OPTIONS", faster)
    double = PaymentDouble()
    double.block()
    server = await serve(double)
    async with Relay(server.port) as relay, contextlib.aclosing(Channel(relay.address)) as channel:
        call = asyncio.ensure_future(stub_of(channel).GetPayment(Get(), timeout=3_600))
        await asyncio.wait_for(double.entered.wait(), 20)
        relay.die()
        await asyncio.wait_for(double.cancelled.wait(), 20)
        call.cancel()
        await asyncio.gather(call, return_exceptions=True)
    await server.stop(0)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has TCP_USER_TIMEOUT")
async def test_the_kernel_gives_up_on_unacknowledged_data_within_seconds() -> None:
    """A proxy acknowledges everything, so this test reads the socket's option instead of dropping packets."""
    server = await serve(PaymentDouble())
    async with open_channel(f"127.0.0.1:{server.port}") as channel:
        await stub_of(channel).GetPayment(Get(), timeout=20)
        [ours] = [each for each in psutil.Process().net_connections() if each.raddr and each.raddr.port == server.port]
        with socket.socket(fileno=os.dup(ours.fd)) as connection:
            assert 0 < connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) <= 3_000
    await server.stop(0)
