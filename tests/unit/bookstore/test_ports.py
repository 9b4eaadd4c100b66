import socket
import subprocess
import sys
from collections.abc import Iterator

import pytest

from bookstore.launcher.ports import reserve_ports
from bookstore.launcher.system import ports_in_use
from lab import server
from tests.support.needs import skip_without

RESERVE = "from bookstore.launcher.ports import reserve_ports; print(*reserve_ports(1_000))"


def test_a_reserved_port_is_given_to_nobody_else_although_no_server_has_bound_it() -> None:
    ours = [*reserve_ports(100), *reserve_ports(100)]
    printed = subprocess.run([sys.executable, "-c", RESERVE], capture_output=True, text=True, check=True).stdout
    assert len({*ours, *map(int, printed.split())}) == 1_200


@pytest.fixture
def taken_on_ipv6() -> Iterator[int]:
    (port,) = reserve_ports(1)
    try:
        other_program = socket.create_server(("::1", port), family=socket.AF_INET6)
    except OSError:
        skip_without("ipv6", "this machine has no IPv6")
    with other_program:
        yield port


def test_a_port_is_in_use_if_a_browser_would_find_another_program_on_ipv6(taken_on_ipv6: int) -> None:
    assert ports_in_use({"frontend": taken_on_ipv6, "orchestrator": reserve_ports(1)[0]}) == {"frontend": taken_on_ipv6}


def test_the_lab_avoids_a_port_that_is_taken_on_ipv6(taken_on_ipv6: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "PORT", taken_on_ipv6)
    with server._listen(on_free_port=False) as listening:
        assert listening.getsockname()[1] != taken_on_ipv6
