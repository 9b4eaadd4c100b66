"""Faults that begin inside a process: it dies or stops at a named point of an order, or its disk is slow.

The services know nothing of them. A process has them only if it was started for it: `python -m lab.faults.in_process
order_queue` wraps what passes between the services, and then runs the module. INNER_FAULTS names a directory. A fault
begins when a file with its name appears there, and who finds a point's file first takes it.
"""

import contextlib
import os
import re
import runpy
import signal
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final, NamedTuple

from bookstore.launcher.system import CLUSTER_NODES_MAX, PAYMENT, nodes_of


class Point(NamedTuple):
    """A place in one call: before or after it is carried out, and whether its caller or its callee dies there."""

    service: str
    call: str
    moment: str
    victim: str

    def __str__(self) -> str:
        return "-".join(self)


CALLS: Final = (
    ("queue", "dequeue"),
    ("database", "prepare"),
    ("payment", "prepare"),
    ("log", "record"),
    ("database", "decide"),
    ("payment", "decide"),
    ("queue", "complete"),
    # Of a refund.
    ("queue", "poll_refunds"),
    ("payment", "compensate"),
    ("database", "compensate"),
    ("queue", "complete_refund"),
)
POINTS: Final = [
    Point(service, call, moment, victim)
    for service, call in CALLS
    for moment in ("before", "after")
    for victim in ("executor", "service")
]
SLOW_DISK: Final = "slow-disk"
SLOW_SYNC_S: Final = 0.2

_ARMED, _SPRUNG = "armed", "sprung"
_SERVICES = {"queue": "order_queue", "database": "db_node", "payment": PAYMENT}
# What each of them brings.
_POLLS = {"dequeue": "orders", "poll_refunds": "refunds"}
_ADDRESSES = {"queue": "ORDER_QUEUE", "database": "DB_NODES", "payment": "PAYMENT_SERVICE"}


def cluster_of(node: str) -> str:
    """The cluster of a node, or the name itself."""
    clusters = ("order_queue", "order_executor", "db_node")
    return next((cluster for cluster in clusters if node in nodes_of(cluster, CLUSTER_NODES_MAX)), node)


def points_of(cluster: str) -> list[Point]:
    """Where a node of this cluster can be killed, or payment. The log is its leader's own: they die together."""
    if cluster == "order_executor":
        return [point for point in POINTS if point.victim == "executor"]
    return [point for point in POINTS if point.victim == "service" and _SERVICES.get(point.service) == cluster]


def arm(directory: Path, label: str, end: signal.Signals = signal.SIGKILL) -> None:
    """Begins a fault. `label` is SLOW_DISK, or a point where the process sends itself the signal `end`."""
    directory.mkdir(exist_ok=True)
    (directory / _SPRUNG).unlink(missing_ok=True)
    armed = directory / f"{_ARMED}-{label}"
    armed.with_suffix(".partial").write_text(str(end.value))
    armed.with_suffix(".partial").rename(armed)


def has_sprung(directory: Path) -> bool:
    """Whether the fault has shown."""
    return (directory / _SPRUNG).exists()


def install() -> None:
    """In a process that can have such faults. In any other it does nothing."""
    directory, node_id = os.environ.get("INNER_FAULTS"), os.environ.get("NODE_ID", "")
    cluster = cluster_of(node_id)
    if directory is None or not points_of(cluster):
        return
    trap = _Trap(Path(directory))
    _wrap_disk(trap)
    if cluster == "order_executor":
        _wrap_calls(trap, {address: name for name in _ADDRESSES for address in os.environ[_ADDRESSES[name]].split(",")})
        _wrap_log(trap)
    else:
        _wrap_service(trap, next(name for name, module in _SERVICES.items() if module == cluster))


class _Trap:
    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def passed(self, *point: str) -> None:
        try:
            (self._directory / f"{_ARMED}-{Point(*point)}").rename(self._directory / _SPRUNG)
        except FileNotFoundError:
            return
        os.kill(os.getpid(), int((self._directory / _SPRUNG).read_text()))

    def synced(self) -> None:
        if (self._directory / f"{_ARMED}-{SLOW_DISK}").exists():
            time.sleep(SLOW_SYNC_S)
            # The fault may have ended meanwhile.
            with contextlib.suppress(FileNotFoundError):
                (self._directory / _SPRUNG).touch()


def _wrap_disk(trap: _Trap) -> None:
    from utils.raft.io.files import OsFile  # noqa: PLC0415
    from utils.two_phase_commit.io.journal import Journal  # noqa: PLC0415

    def slow(sync: Callable[[OsFile], None]) -> Callable[[OsFile], None]:
        def wait(file: OsFile) -> None:
            sync(file)
            trap.synced()

        return wait

    def slow_commit(transaction: Callable[[Journal], Any]) -> Callable[[Journal], Any]:
        @contextlib.contextmanager
        def wait(journal: Journal) -> Iterator[None]:
            with transaction(journal):
                yield
            trap.synced()

        return wait

    _wrap(OsFile, "sync", slow)
    _wrap(OsFile, "sync_data", slow)
    _wrap(Journal, "transaction", slow_commit)


def _wrap_calls(trap: _Trap, services: Mapping[str, str]) -> None:
    """What an executor asks of others."""
    from utils.pb.order_queue_pb2 import DequeueResponse  # noqa: PLC0415
    from utils.pb.refund_pb2 import PollRefundsResponse  # noqa: PLC0415
    from utils.rpc.channel import Channel  # noqa: PLC0415

    polled = {"dequeue": DequeueResponse.FromString, "poll_refunds": PollRefundsResponse.FromString}

    def call_of(channel: Channel, method: str, *_: Any) -> tuple[str, str]:
        return services.get(channel.address, ""), _name(method)

    _trap_call(trap, Channel, "call", "executor", call_of, read=lambda name, response: polled[name](response))


def _wrap_log(trap: _Trap) -> None:
    from order_executor.consensus_election import ConsensusElection  # noqa: PLC0415

    _trap_call(trap, ConsensusElection, "record", "executor", lambda *_: ("log", "record"))


def _wrap_service(trap: _Trap, service: str) -> None:
    """What a service is asked for. A node that only says who leads has carried out nothing."""
    from utils.rpc import server  # noqa: PLC0415

    _trap_call(trap, server, "run_unary", "service", lambda method, *_: (service, _name(method)))


def _trap_call(
    trap: _Trap,
    owner: Any,
    function: str,
    victim: str,
    call_of: Callable[..., tuple[str, str]],
    *,
    read: Callable[[str, Any], Any] = lambda _, response: response,
) -> None:
    """`call_of` tells the service and the call from the function's arguments. A poll that brings nothing is no call."""

    call = getattr(owner, function)

    async def trapped(*arguments: Any, **options: Any) -> Any:
        service, name = call_of(*arguments)
        trap.passed(service, name, "before", victim)
        response = await call(*arguments, **options)
        if name not in _POLLS or getattr(read(name, response), _POLLS[name]):
            trap.passed(service, name, "after", victim)
        return response

    setattr(owner, function, trapped)


def _wrap(owner: Any, name: str, trapped: Callable[[Any], Any]) -> None:
    setattr(owner, name, trapped(getattr(owner, name)))


def _name(method: str) -> str:
    """/bookstore.v1.RefundService/PollRefunds is poll_refunds."""
    return re.sub(r"(?<=[a-z])(?=[A-Z])", "_", method.rpartition("/")[2]).lower()


if __name__ == "__main__":
    install()
    del sys.argv[0]
    runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
