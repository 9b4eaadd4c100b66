"""Which addresses a name has after each response of the resolver."""

import socket
from collections.abc import AsyncIterator
from unittest import mock

import pytest

from tests.support.waiting import eventually_async
from utils.rpc import names
from utils.runtime.tasks import Tasks


class Resolver:
    """Replaces getaddrinfo, and has a name that is looked up continuously."""

    def __init__(self, tasks: Tasks) -> None:
        self._response: list[str] | int = socket.EAI_AGAIN
        self._lookups = mock.Mock()
        self.name = names.Name("peer.invalid:1", tasks, refresh_s=0, on_lookup=self._lookups)

    def getaddrinfo(self, _host: str, port: int, **_options: object) -> list[tuple[object, ...]]:
        response = self._response
        if isinstance(response, int):
            raise socket.gaierror(response, "the lookup failed")
        return [(0, 0, 0, "", (ip, port)) for ip in response]

    async def respond(self, response: list[str] | int) -> None:
        self._response = response
        self._lookups.reset_mock()
        await eventually_async(lambda: self._lookups.call_count >= 2, "a whole lookup has run")


@pytest.fixture
async def dns(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Resolver]:
    tasks = Tasks()
    resolver = Resolver(tasks)
    monkeypatch.setattr(socket, "getaddrinfo", resolver.getaddrinfo)
    monkeypatch.setattr(names, "REFRESH_S_MIN", 0.001)
    yield resolver
    await tasks.close()


async def test_addresses_keep_the_resolvers_order_and_a_rotation_replaces_no_connection(dns: Resolver) -> None:
    await dns.respond(["::1", "127.0.0.1", "::1"])
    target = dns.name.target
    assert target == "peer.invalid@ipv6:[::1]:1,[::ffff:127.0.0.1]:1"
    await dns.respond(["127.0.0.1", "::1"])
    assert not dns.name.has_left(target)


@pytest.mark.parametrize(
    ("error", "target"),
    [
        (socket.EAI_AGAIN, "peer.invalid@127.0.0.1:1"),
        (socket.EAI_FAIL, "peer.invalid@127.0.0.1:1"),
        (socket.EAI_NONAME, "peer.invalid:1"),
        (socket.EAI_NODATA, "peer.invalid:1"),
    ],
)
async def test_only_a_removed_name_loses_its_address_and_open_connections_stay(
    dns: Resolver, error: int, target: str
) -> None:
    await dns.respond(["127.0.0.1"])
    connected_to = dns.name.target
    await dns.respond(error)
    assert dns.name.target == target
    assert not dns.name.has_left(connected_to)
    await dns.respond(["127.0.0.2"])
    assert dns.name.has_left(connected_to)
