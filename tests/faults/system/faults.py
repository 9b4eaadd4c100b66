"""The faults. Each one that lasts is a context manager, and ends with its block."""

import asyncio
import contextlib
from collections.abc import Callable, Coroutine, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from typing import Any, Final

from tests.faults.simulation import damage
from tests.faults.simulation.pauses import Pauses
from tests.faults.system.world.bandwidth import LinkSpeed
from tests.faults.system.world.cpu import Cpu, CpuQuota
from tests.faults.system.world.host import Host
from tests.faults.system.world.network import DNS, LinkFault, Socket
from tests.faults.system.world.postgres import POSTGRES
from tests.faults.system.world.system import System
from utils.cluster import topology

Fault = AbstractContextManager[None]
HostFault = Callable[[Host], Fault]
SLOW_DISK_S: Final = 0.5
# Until a single payment process has rebuilt its lost journal, it refuses the commits and refunds of earlier orders.
_ALARMS_AFTER_LOST_JOURNAL: Final = (
    "alarm: the journal was lost",
    "alarm: a decision contradicts this participant's record",
    "alarm: the order cannot be completed",
    "alarm: a step failed with a non-transient error",
)
# A slow process gets the CPU only briefly, like a throttled container.
_THROTTLED_S: Final = 0.4
_RUNNING_S: Final = 0.01
_CRASHES_AFTER_S: Final = 0.3
_BUSY_WITHIN_S: Final = 2.0
_CLOCK_STEPS_S: Final = (1, 3_600, 400 * 86_400)


def _host_fault(inject: Callable[[Host], Iterator[None]]) -> HostFault:
    @contextlib.contextmanager
    def announced(host: Host) -> Iterator[None]:
        host.events.add(host.name, f"FAULT {inject.__name__}", leads=bool(host.leading_term))
        yield from inject(host)
        host.events.add(host.name, f"END OF {inject.__name__}")

    return announced


@contextlib.contextmanager
def together(faults: Iterable[Fault]) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for fault in faults:
            stack.enter_context(fault)
        yield


# Processes


@_host_fault
def dead(host: Host) -> Iterator[None]:
    """The process is killed, and its kernel closes its connections."""
    host.kill()
    yield from _held_down(host)


@_host_fault
def silent(host: Host) -> Iterator[None]:
    """The machine loses its power, and its unsynced writes. Its peers are not told."""
    host.cut_power()
    yield from _held_down(host)


@_host_fault
def stopped(host: Host) -> Iterator[None]:
    host.terminate()
    yield from _held_down(host)


@_host_fault
def hung(host: Host) -> Iterator[None]:
    host.pause()
    yield
    host.resume()


@_host_fault
def slow(host: Host) -> Iterator[None]:
    async def throttle() -> None:
        host.pause()
        await asyncio.sleep(_THROTTLED_S)
        host.resume()
        await asyncio.sleep(_RUNNING_S)

    yield from _repeated(throttle)
    host.resume()


@_host_fault
def erroring(host: Host) -> Iterator[None]:
    """The process crashes soon after each start."""

    async def crash() -> None:
        host.kill()
        await asyncio.sleep(_CRASHES_AFTER_S)

    yield from _repeated(crash)


@_host_fault
def clock_stepped(host: Host) -> Iterator[None]:
    """The wall clock jumps forwards or backwards, and is later corrected."""
    step_s = host.network.rng.choice((-1, 1)) * host.network.rng.choice(_CLOCK_STEPS_S)
    host.clock.offset_s += step_s
    yield
    host.clock.offset_s -= step_s


@contextlib.contextmanager
def starved(system: System, hosts: Sequence[Host], quota: CpuQuota) -> Iterator[None]:
    """The hosts share a part of one core."""
    system.events.add("CPU", "FAULT starved", hosts=hosts, quota=quota)
    cpu = Cpu(system.loop, quota)
    system.loop.cpus |= {host.name: cpu for host in hosts}
    yield
    for host in hosts:
        system.loop.remove_cpu(host.name)
    system.events.add("CPU", "END OF starved")


@contextlib.contextmanager
def pausing(system: System, pauses: Pauses) -> Iterator[None]:
    """All hosts are on one machine, which keeps pausing briefly."""
    system.events.add("machine", "FAULT pausing", longest_s=pauses.longest_us / 1e6, share_max=pauses.share_max)
    with pauses.recurring():
        yield
    system.events.add("machine", "END OF pausing")


def _held_down(host: Host) -> Iterator[None]:
    host.holds += 1
    yield
    host.holds -= 1
    host.start()


def _repeated(step: Callable[[], Coroutine[Any, Any, None]]) -> Iterator[None]:
    async def repeat() -> None:
        while True:
            await step()

    task = asyncio.create_task(repeat())
    yield
    task.cancel()


# Disks


@_host_fault
def disk_slow(host: Host) -> Iterator[None]:
    host.disk.extra_delay_s += SLOW_DISK_S
    yield
    host.disk.extra_delay_s -= SLOW_DISK_S


@_host_fault
def disk_hung(host: Host) -> Iterator[None]:
    host.disk.hang()
    yield
    host.disk.resume()


@_host_fault
def disk_erroring(host: Host) -> Iterator[None]:
    host.disk.has_failed = True
    host.disk.files.is_erroring = True
    yield
    host.disk.files.is_erroring = False


@_host_fault
def disk_full(host: Host) -> Iterator[None]:
    host.disk.has_failed = True
    host.disk.files.is_full = True
    yield
    host.disk.files.is_full = False


@_host_fault
def disk_deleted(host: Host) -> Iterator[None]:
    """The data directory is deleted while the process runs."""
    if host.name == topology.PAYMENT:
        host.events.expected_alarms.update(_ALARMS_AFTER_LOST_JOURNAL)
    host.disk.delete()
    yield


@_host_fault
def disk_truncated(host: Host) -> Iterator[None]:
    """The process restarts with half of each file."""
    host.kill()
    host.disk.truncate()
    yield


@_host_fault
def journal_truncated(host: Host) -> Iterator[None]:
    """A single payment process refuses to start, until the owner follows its advice and moves the directory aside."""
    host.kill()
    host.disk.has_failed = True
    host.disk.truncate()
    yield
    with disk_deleted(host):
        host.kill()


@_host_fault
def disk_damaged(host: Host) -> Iterator[None]:
    """One of Raft's files is deleted, truncated or corrupted while the process is down."""
    host.kill()
    files = host.disk.files
    if damage.has_log(files):
        files.write_back()
        # A log that returns to an earlier state is outside the failure model.
        kinds = [kind for kind in damage.DAMAGES if kind is not damage.last_records_zeroed]
        host.network.rng.choice(kinds)(files, host.network.rng)
    yield from _held_down(host)


@_host_fault
def torn_write(host: Host) -> Iterator[None]:
    """The power fails during the next write to the log."""
    host.disk.files.cuts_at = "sync log"
    yield
    host.disk.files.cuts_at = None


# The network


def reset_connections(host: Host) -> None:
    """A proxy in front of the host restarts. This takes no time, so no leader changes."""
    if host.process:
        host.events.add(host.name, "FAULT reset_connections")
        host.network.reset_connections(host.process)


def busy_sockets(system: System) -> list[Socket]:
    """Returns the ends of the shop's connections that have just sent a message. The owner's are not among them."""
    sockets = [it for it in system.network.sockets if it.connection.client is not system.terminal.process]
    return [it for it in sockets if system.now_s - it.written_at_s < _BUSY_WITHIN_S]


@contextlib.contextmanager
def swallowing(system: System, socket: Socket) -> Iterator[None]:
    """The writes of this end succeed, but nothing arrives. A new connection works. The fault ends with a reset."""
    sender = "client" if socket is socket.connection.client_end else "server"
    system.events.add("network", "FAULT swallowing", what=socket, sender=sender)
    socket.swallows = True
    yield
    socket.connection.reset()
    system.events.add("network", "END OF swallowing", what=socket)


@contextlib.contextmanager
def slow_network(system: System, speed: LinkSpeed) -> Iterator[None]:
    """Limits the link between each two hosts, in each direction."""
    system.events.add("network", "FAULT slow_network", speed=speed)
    system.network.speed = speed
    yield
    system.network.speed = None
    system.events.add("network", "END OF slow_network")


def link(system: System, source: Host, target: Host, kind: LinkFault) -> Fault:
    return links(system, [(source.name, target.name)], kind, f"link from {source} to {target}")


def partition(system: System, host: Host, others: Iterable[Host]) -> Fault:
    """Drops all packets between the host and each of the others."""
    names = [other.name for other in others if other is not host]
    pairs = [(host.name, name) for name in names] + [(name, host.name) for name in names]
    return links(system, pairs, LinkFault.SILENT, f"links between {host} and {', '.join(names)}")


def isolated(system: System, host: Host) -> Fault:
    return partition(system, host, system.hosts.values())


def dns_down(system: System, kind: LinkFault = LinkFault.DEAD) -> Fault:
    """No service can resolve a name. The owner's terminal still can."""
    pairs = [(host.name, DNS) for host in (*system.nodes, system.orchestrator)]
    return links(system, pairs, kind, DNS)


def postgres_down(system: System, kind: LinkFault = LinkFault.DEAD) -> Fault:
    return links(system, [(name, POSTGRES) for name in system.hosts], kind, POSTGRES)


@contextlib.contextmanager
def links(system: System, pairs: list[tuple[str, str]], kind: LinkFault, what: str) -> Iterator[None]:
    system.events.add("network", f"FAULT {kind} {what}")
    for pair in pairs:
        system.network.faults[pair].append(kind)
    yield
    for pair in pairs:
        system.network.faults[pair].remove(kind)
    system.events.add("network", f"END OF {kind} {what}")
