import subprocess
import sys

from bookstore.launcher.ports import reserve_ports

RESERVE = "from bookstore.launcher.ports import reserve_ports; print(*reserve_ports(1_000))"


def test_a_reserved_port_is_given_to_nobody_else_although_no_server_has_bound_it() -> None:
    ours = [*reserve_ports(100), *reserve_ports(100)]
    printed = subprocess.run([sys.executable, "-c", RESERVE], capture_output=True, text=True, check=True).stdout
    assert len({*ours, *map(int, printed.split())}) == 1_200
