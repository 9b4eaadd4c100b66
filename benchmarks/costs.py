"""Measures a bookstore's resource use per order: CPU time, RPCs, messages, log entries and fsyncs."""

import asyncio
import contextlib
import re
import time
from collections import Counter
from typing import Any, Final

from benchmarks.processes import cpu_ms
from bookstore.launcher.system import PAGE, POSTGRES
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import CLUSTERS, runtime
from utils.cluster.topology import BACK_OFFICE, ORCHESTRATOR, VERIFICATION_SERVICES
from utils.pb import introspection_pb2, introspection_pb2_grpc
from utils.rpc.channel import Channel

# A process counts as idle below this much CPU time per second. The limit allows for pings and timers.
_IDLE_CPU_MS: Final = 60
_IDLE_TIMEOUT_S: Final = 120
_NUMBER: Final = re.compile(r"[-_]?(node)?\d+$")
_CPU: Final = "cpu_ms."
_ENTRIES: Final = "entries."
_CALL: Final = "rpc.server./"
_VERIFICATION: Final = re.compile(
    r"\.(VerificationPeer|TransactionVerificationService|FraudDetectionService|SuggestionsService)/"
)


def usage(system: RunningSystem) -> Counter[str]:
    """Returns the cumulative utils.observe.counters, summed over the gRPC services.

    The result also has the CPU time of each service, summed over its nodes, and the log entries of each cluster.
    """
    used = Counter({_CPU + service: spent_ms for service, spent_ms in _cpu_ms(system).items()})
    counters = runtime().run(_counters(system))
    for counted in counters.values():
        used.update(counted)
    for cluster in CLUSTERS:
        used[_ENTRIES + cluster] = max(counters[node]["raft.entries_applied"] for node in system.state.nodes(cluster))
    return used


def calls_served(system: RunningSystem) -> Counter[str]:
    """Returns the cumulative number of gRPC calls, by the name of the method."""
    calls: Counter[str] = Counter()
    for counted in runtime().run(_counters(system)).values():
        for method, count in _parts(counted, _CALL).items():
            calls[method.rpartition("/")[2]] += count
    return calls


def service_of(process: str) -> str:
    return _NUMBER.sub("", process)


def _cpu_ms(system: RunningSystem) -> Counter[str]:
    spent: Counter[str] = Counter()
    for process in system.state.processes:
        if process.pid is not None:
            spent[service_of(process.name)] += round(cpu_ms(process.pid))
    return spent


async def _counters(system: RunningSystem) -> dict[str, Counter[str]]:
    without_grpc = (PAGE, ORCHESTRATOR, BACK_OFFICE, POSTGRES)
    names = [process.name for process in system.state.processes if process.name not in without_grpc]

    async def fetch(name: str) -> Counter[str]:
        async with contextlib.aclosing(Channel(system.address(name))) as channel:
            stub = introspection_pb2_grpc.IntrospectionServiceStub(channel)
            return Counter((await stub.GetCounters(introspection_pb2.GetCountersRequest(), timeout=10)).counters)

    return dict(zip(names, await asyncio.gather(*map(fetch, names)), strict=True))


def cpu_total_ms(system: RunningSystem) -> int:
    return _cpu_ms(system).total()


def costs_of(used: Counter[str], orders: int) -> dict[str, Any]:
    """Returns the average costs per order."""

    def per_order(amount: float) -> float:
        return round(amount / max(1, orders), 2)

    services, calls = _parts(used, _CPU), _parts(used, _CALL)
    return {
        "cpu_ms_per_order": per_order(services.total()),
        "cpu_ms_per_order_by_service": {name: per_order(spent_ms) for name, spent_ms in services.most_common()},
        "rpcs_per_order": per_order(calls.total()),
        "rpcs_per_order_by_method": {name: per_order(count) for name, count in calls.most_common()},
        "messages_per_order": per_order(used["rpc.server.messages"]),
        "raft_entries_per_order": {cluster: per_order(used[_ENTRIES + cluster]) for cluster in CLUSTERS},
        "syncs_per_order": per_order(used["disk.syncs"]),
        "verification_rpcs_per_order": per_order(
            sum(count for name, count in calls.items() if _VERIFICATION.search(name))
        ),
        "verification_cpu_ms_per_order": per_order(sum(services[name] for name in VERIFICATION_SERVICES)),
    }


def _parts(used: Counter[str], prefix: str) -> Counter[str]:
    return Counter({name.removeprefix(prefix): count for name, count in used.items() if name.startswith(prefix)})


def settle(system: RunningSystem) -> None:
    """Waits until the suggestions service has computed the embeddings of all books. Raises TimeoutError."""
    deadline = time.monotonic() + _IDLE_TIMEOUT_S
    before, after = 0, _cpu_ms(system)["suggestions"]
    # CPU time alone can mislead, because the embedding worker has a low priority and gets none on a busy machine.
    while after - before >= _IDLE_CPU_MS or _is_computing_vectors(system):
        if time.monotonic() > deadline:
            raise TimeoutError(f"the suggestions service is still busy after {_IDLE_TIMEOUT_S} s")
        time.sleep(1)
        before, after = after, _cpu_ms(system)["suggestions"]


def _is_computing_vectors(system: RunningSystem) -> bool:
    log = (system.data_directory / "logs" / "suggestions.log").read_text(errors="replace")
    return log.rfind("computing vectors") > max(log.rfind("vectors are stored"), log.rfind("cannot be computed"))
