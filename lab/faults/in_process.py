"""In-process faults: a process crashes or pauses at a named crash point, has a slow disk or a bug, or loses a message.

The services contain no fault injection code. `python -m lab.faults.in_process order_queue` patches the RPC and disk
layers and then runs the module. A fault is armed by creating a file with its name in the directory INNER_FAULTS. The
first process to reach an armed crash point consumes the file.
"""

import contextlib
import os
import re
import runpy
import signal
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

from lab.faults import hook_settings, in_protocols
from utils.clocks import history
from utils.cluster.topology import PAYMENT, cluster_of
from utils.observe import recording
from utils.observe.logging import flush_logs


class Point(NamedTuple):
    """A crash point in an RPC.

    `moment` says whether the crash happens before or after the call. `victim` says which side crashes: the calling
    executor or the called service.
    """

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
    # The executor makes the calls below only during a refund.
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
BUG: Final = "bug"

_ARMED, _TRIGGERED = "armed", "triggered"
_SERVICES = {"queue": "order_queue", "database": "db_node", "payment": PAYMENT}
# Maps each polling call to the response field that holds the work items.
_POLLS = {"dequeue": "orders", "poll_refunds": "refunds"}
_ADDRESSES = {"queue": "ORDER_QUEUE", "database": "DB_NODES", "payment": "PAYMENT_SERVICE"}


def points_of(cluster: str) -> list[Point]:
    """Returns the crash points of a cluster or of the payment service.

    Calls to the decision log count as crash points of the executors.
    """
    if cluster == "order_executor":
        return [point for point in POINTS if point.victim == "executor"]
    return [point for point in POINTS if point.victim == "service" and _SERVICES.get(point.service) == cluster]


def arm(directory: Path, label: str, end: signal.Signals = signal.SIGKILL, fault: str = "") -> None:
    """Arms a fault. `label` is SLOW_DISK, BUG, a label of in_protocols.py, or a crash point.

    At a crash point, the process sends itself the signal `end`, and `fault` is the fault's name in the recording.
    """
    directory.mkdir(exist_ok=True)
    (directory / _TRIGGERED).unlink(missing_ok=True)
    armed = directory / f"{_ARMED}-{label}"
    armed.with_suffix(".partial").write_text(f"{end.value} {fault}")
    armed.with_suffix(".partial").rename(armed)


def disarm(directory: Path, label: str) -> bool:
    """Returns False if it is too late, because the fault has been triggered."""
    (directory / f"{_ARMED}-{label}").unlink(missing_ok=True)
    return not has_sprung(directory)


def has_sprung(directory: Path) -> bool:
    """Returns whether the armed fault has been triggered."""
    return (directory / _TRIGGERED).exists()


def install() -> None:
    """Installs the fault hooks if INNER_FAULTS is set and this process has crash points."""
    directory = os.environ.get(hook_settings.FOLDER)
    node_id = os.environ.get("NODE_ID", "")
    cluster = cluster_of(node_id)
    if directory is None or not points_of(cluster):
        return
    trap = _Trap(Path(directory))
    _wrap_disk(trap)
    in_protocols.wrap_raft(trap.springs)
    in_protocols.wrap_commit(trap.springs)
    if cluster == "order_executor":
        _wrap_calls(trap, _services_by_address())
        _wrap_log(trap)
    else:
        service = next(name for name, module in _SERVICES.items() if module == cluster)
        _wrap_service(trap, service)
    if cluster == PAYMENT:
        _wrap_hold(trap)


def _services_by_address() -> dict[str, str]:
    services = {}
    for service, variable in _ADDRESSES.items():
        for address in os.environ[variable].split(","):
            services[address] = service
    return services


class _Trap:
    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._failing_order_id = ""

    def passed(self, *point: str) -> None:
        try:
            (self._directory / f"{_ARMED}-{Point(*point)}").rename(self._directory / _TRIGGERED)
        except FileNotFoundError:
            return
        end, fault = (self._directory / _TRIGGERED).read_text().split(" ")
        # Only this process knows where the fault belongs among its own events.
        recording.happened("fault began", fault=fault, point=str(Point(*point)))
        flush_logs()
        os.kill(os.getpid(), int(end))

    def springs(self, label: str) -> bool:
        armed = self._directory / f"{_ARMED}-{label}"
        if not armed.exists():
            return False
        # The lab records the fault's end as soon as it sees the renamed file, so the beginning must come first.
        fields = {"fault": label} if label == in_protocols.TIMEOUT else {"fault": "drop", "message": label}
        recording.happened("fault began", **fields)
        with contextlib.suppress(FileNotFoundError):
            armed.rename(self._directory / _TRIGGERED)
        return True

    def fails(self, order_id: str) -> bool:
        """Returns True for the first order that meets the armed bug, until the bug is disarmed."""
        if not (self._directory / f"{_ARMED}-{BUG}").exists():
            return False
        if not self._failing_order_id:
            self._failing_order_id = order_id
            with contextlib.suppress(FileNotFoundError):
                (self._directory / _TRIGGERED).touch()
        return order_id == self._failing_order_id

    def synced(self) -> None:
        if (self._directory / f"{_ARMED}-{SLOW_DISK}").exists():
            time.sleep(SLOW_SYNC_S)
            # The fault's directory may have been deleted during the sleep.
            with contextlib.suppress(FileNotFoundError):
                (self._directory / _TRIGGERED).touch()


def _wrap_disk(trap: _Trap) -> None:
    from utils.raft.io.files import OsFile  # noqa: PLC0415
    from utils.two_phase_commit.io.journal import Journal  # noqa: PLC0415

    def slow_sync(file: OsFile, sync: Callable[[OsFile], None]) -> None:
        sync(file)
        trap.synced()

    @contextlib.contextmanager
    def slow_commit(journal: Journal, transaction: Callable[[Journal], Any]) -> Iterator[None]:
        with transaction(journal):
            yield
        trap.synced()

    _wrap(OsFile, "sync", slow_sync)
    _wrap(OsFile, "sync_data", slow_sync)
    _wrap(Journal, "transaction", slow_commit)


def _wrap_hold(trap: _Trap) -> None:
    from payment.payments import Payments  # noqa: PLC0415

    payments: Any = Payments
    hold = payments.hold

    def hold_with_bug(self: Payments, attempt: Any, work: Any) -> Any:
        if trap.fails(attempt.order_id):
            recording.happened("raised", participant=history.PAYMENT, **attempt.log_fields)
            raise KeyError("a bug that the lab has injected")
        return hold(self, attempt, work)

    payments.hold = hold_with_bug


def _wrap_calls(trap: _Trap, services: Mapping[str, str]) -> None:
    """Adds crash points around the executor's outgoing RPCs."""
    from utils.pb.order_queue_pb2 import DequeueResponse  # noqa: PLC0415
    from utils.pb.refund_pb2 import PollRefundsResponse  # noqa: PLC0415
    from utils.rpc.channel import Channel  # noqa: PLC0415

    polled = {"dequeue": DequeueResponse.FromString, "poll_refunds": PollRefundsResponse.FromString}

    def call_of(channel: Channel, method: str, *_: Any) -> tuple[str, str]:
        return services.get(channel.address, ""), _name(method)

    _trap_call(trap, Channel, "call", "executor", call_of, read=lambda name, response: polled[name](response))


def _wrap_log(trap: _Trap) -> None:
    from order_executor.bully.election import BullyElection  # noqa: PLC0415
    from order_executor.consensus_election import ConsensusElection  # noqa: PLC0415
    from utils.two_phase_commit.decision_log import Command, RecordDecision  # noqa: PLC0415

    def call_of(_: object, commands: Sequence[Command]) -> tuple[str, str]:
        # The log also records that an earlier order is fully acknowledged, which is no crash point.
        return "log", "record" if any(isinstance(command, RecordDecision) for command in commands) else "other"

    for election in (ConsensusElection, BullyElection):
        _trap_call(trap, election, "record", "executor", call_of)


def _wrap_service(trap: _Trap, service: str) -> None:
    """Adds crash points before and after a service's RPC handlers.

    The crash point after a handler is skipped if the handler redirects the caller to the leader.
    """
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
    """Adds crash points around `owner.function`. `call_of` maps the function's arguments to (service, call).

    The crash point after the call is skipped if the call is a poll that returned no work.
    """

    call = getattr(owner, function)

    async def trapped(*arguments: Any, **options: Any) -> Any:
        service, name = call_of(*arguments)
        trap.passed(service, name, "before", victim)
        response = await call(*arguments, **options)
        if name not in _POLLS or getattr(read(name, response), _POLLS[name]):
            trap.passed(service, name, "after", victim)
        return response

    setattr(owner, function, trapped)


def _wrap(owner: Any, name: str, wrapper: Callable[[Any, Any], Any]) -> None:
    method = getattr(owner, name)
    setattr(owner, name, lambda self: wrapper(self, method))


def _name(method: str) -> str:
    """Converts a gRPC method path to a call name: /bookstore.v1.RefundService/PollRefunds becomes poll_refunds."""
    return re.sub(r"(?<=[a-z])(?=[A-Z])", "_", method.rpartition("/")[2]).lower()


if __name__ == "__main__":
    install()
    del sys.argv[0]
    runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
