"""Who counts as one visitor of the storefront's forms, and how often they may send one."""

import socket
import threading
from unittest import mock

import pytest

from orchestrator.web.rate_limit import RateLimit
from orchestrator.web.visitors import Visitors


def test_a_bucket_refills_also_while_requests_are_refused() -> None:
    times = [0, 0, 0, 59, 60, 61, 1000, 1000, 1000]
    limit = RateLimit(2, 60, clock=iter(times).__next__)
    assert [at for at in times if limit.allows("a")] == [0, 0, 60, 1000, 1000]


def test_only_the_quietest_visitor_is_evicted() -> None:
    limit = RateLimit(1, 60, keys_max=2, clock=lambda: 0)
    assert [limit.allows(key) for key in "abacab"] == [True, True, False, True, False, True]


def forwarded(addresses: str) -> list[tuple[bytes, bytes]]:
    return [(b"x-forwarded-for", addresses.encode())]


async def test_only_the_web_server_and_trusted_proxies_name_the_visitor() -> None:
    visitors = Visitors(["127.0.0.1"], ["10.1.0.0/24"])
    with mock.patch("orchestrator.web.visitors._RESOLVE_WAIT_S", None):
        assert await visitors.address("127.0.0.1", forwarded("198.51.100.9, 192.0.2.1, 10.1.0.5")) == "192.0.2.1"
    assert await visitors.address("10.2.0.1", forwarded("192.0.2.1")) == "10.2.0.1"
    assert await visitors.address("127.0.0.1", forwarded("nonsense")) == "127.0.0.1"


@pytest.mark.parametrize(
    ("listed", "peer", "addresses", "is_reported"),
    [
        pytest.param([], "10.0.0.2", "192.0.2.1, 127.0.0.1", True, id="before the web server"),
        pytest.param([], "127.0.0.1", "192.0.2.1", True, id="before the API"),
        pytest.param(["127.0.0.1"], "10.0.0.2", "127.0.0.1, 127.0.0.1", False, id="listed"),
        pytest.param([], "10.0.0.2", "127.0.0.1", False, id="a local visitor"),
        pytest.param([], "10.0.0.2", "127.0.0.1, 192.0.2.1", False, id="a stranger's claim"),
    ],
)
async def test_an_unlisted_proxy_on_this_machine_is_reported_for_an_hour(
    listed: list[str], peer: str, addresses: str, is_reported: bool
) -> None:
    visitors = Visitors(["10.0.0.2"], listed)
    with (
        mock.patch("orchestrator.web.visitors.time") as clock,
        mock.patch("orchestrator.web.visitors._RESOLVE_WAIT_S", None),
    ):
        clock.monotonic.return_value = 0
        await visitors.address(peer, forwarded(addresses))
        assert ("a proxy at 127.0.0.1" in visitors.problem()) == is_reported
        clock.monotonic.return_value = 3_600
        assert not visitors.problem()


async def test_a_web_server_is_followed_to_its_new_address_and_kept_while_dns_fails() -> None:
    visitors = Visitors(["frontend"])
    found = [[(0, 0, 0, "", ("10.0.0.2", 0))], socket.gaierror("down"), [(0, 0, 0, "", ("10.0.0.3", 0))]]
    seen = []
    with (
        mock.patch("socket.getaddrinfo", side_effect=found),
        mock.patch("orchestrator.web.visitors.time") as clock,
        mock.patch("orchestrator.web.visitors._RESOLVE_WAIT_S", None),
    ):
        for clock.monotonic.return_value in (0, 1, 10, 20):
            seen.append([await visitors.address(peer, forwarded("192.0.2.1")) for peer in ("10.0.0.3", "10.0.0.2")])
    assert seen == [["10.0.0.3", "192.0.2.1"]] * 3 + [["192.0.2.1", "10.0.0.2"]]


async def test_a_request_is_served_while_the_name_server_hangs() -> None:
    responds = threading.Event()
    with (
        mock.patch("orchestrator.web.visitors.Visitors._resolve", side_effect=responds.wait),
        mock.patch("orchestrator.web.visitors._RESOLVE_WAIT_S", 0.01),
    ):
        address = await Visitors(["frontend"]).address("10.0.0.2", forwarded("192.0.2.1"))
    responds.set()
    assert address == "10.0.0.2"
