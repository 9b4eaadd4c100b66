"""A log of each release gives today's state machine exactly the state that the release's own code reaches."""

import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from order_queue.shop.machine import ShopMachine
from tests.support.formats.released_log import ReleasedLog
from tests.support.released import released_code

_REPLAY = """
import inspect, sys, threading, msgspec
from order_queue.order_heap import OrderHeap
try:
    from order_queue.shop_machine import ShopMachine as QueueMachine
except ImportError:
    from order_queue.queue_machine import QueueMachine
needs_heap = "heap" in inspect.signature(QueueMachine).parameters
machine = QueueMachine(OrderHeap(threading.Lock())) if needs_heap else QueueMachine()
for index, command in enumerate(msgspec.msgpack.decode(sys.stdin.buffer.read()), 1):
    machine.apply(index, command)
sys.stdout.buffer.write(machine.snapshot())
"""


@pytest.mark.parametrize(
    ("commit", "version", "orders"),
    [
        ("0b82a98", 3, 20),
        ("64cdaf7", 6, 40),
        ("237ea23", 9, 200),
        ("34aec63", 13, 600),
        ("62656be", 14, 400),
        ("3636c48", 15, 400),
        ("a8c005e", 16, 400),
        ("73c8774", 17, 200),
        ("e243b95", 17, 200),
        ("cbb886e", 17, 200),
    ],
)
def test_a_released_log_replays_to_the_same_orders(tmp_path: Path, commit: str, version: int, orders: int) -> None:
    log = ReleasedLog(version, seed=version)
    for number in range(1, orders + 1):
        log.add_order(number, opens_ledger=number > orders / 5)
    packages = ["order_queue", "utils", *(["shop_rules"] if version >= 16 else [])]
    code = released_code(tmp_path, *packages, commit=commit)
    script = [sys.executable, "-c", _REPLAY]
    released, replayed = ShopMachine(), ShopMachine()
    released.restore(subprocess.check_output(script, input=msgspec.msgpack.encode(log.entries), cwd=code))
    for index, command in enumerate(log.entries, 1):
        replayed.apply(index, command)

    assert len(released.completed_ids()) > orders / 3
    for order_id in released.completed_ids():
        assert replayed.record(order_id) == released.record(order_id)
    assert replayed.snapshot() == released.snapshot()
