"""`status` in the operator's container. No launcher knows the processes there, so it asks each one."""

import asyncio
import os
from collections.abc import Mapping, Sequence
from http import HTTPStatus
from pathlib import Path
from typing import Final, NamedTuple

from bookstore.cli import grown_timeouts, warnings
from bookstore.cli.checks import Warnings
from bookstore.cli.table import Cell, print_table, table_of
from bookstore.operation import servers
from bookstore.operation.servers import State
from utils.api import plain_http
from utils.cluster.node_status import ask_each
from utils.cluster.topology import ORCHESTRATOR, VERIFICATION_SERVICES
from utils.pb.introspection_pb2 import GetCountersRequest, GetCountersResponse
from utils.pb.introspection_pb2_grpc import IntrospectionServiceStub
from utils.rpc.channel import StubChannel
from utils.runtime.delays import Growth
from utils.runtime.endless_loops import BEGIN_EVENT, DUMP_HEADING

_TIMEOUT_S: Final = 2.0
# The orchestrator's /readyz waits for its own probes of the services.
_READINESS_TIMEOUT_S: Final = 8.0
_HEALTH: Final = {
    State.SERVING: Cell("healthy", "green"),
    State.NOT_READY: Cell("not ready", "red"),
    State.LATE: Cell("does not respond in time", "red"),
    State.DOWN: Cell("down", "red"),
}
# Such a process cannot be asked, and this container cannot read its log.
_ABOUT_LATE: Final = (
    f"If a process does not respond because of an endless loop, its log has the file and line after `{BEGIN_EVENT}` "
    f"or `{DUMP_HEADING}`."
)


class _Process(NamedTuple):
    # The process's own name, or its service's if it has not reported one.
    name: str
    address: str
    state: State
    version: str = "-"
    growth: Growth | None = None


async def show(data_directory: Path, clusters: dict[str, list[str]], participants: Mapping[str, str]) -> None:
    """`clusters` has the nodes of each cluster, and `participants` the address of each added one."""
    others = {
        name: await servers.resolved_addresses((os.environ.get(name.upper(), ""),)) for name in VERIFICATION_SERVICES
    }
    others |= {name: [address] for name, address in participants.items()}
    probes = [_probe(service, address) for service, addresses in (clusters | others).items() for address in addresses]
    if orchestrator := os.environ.get("ORCHESTRATOR"):
        probes.append(_probe_orchestrator(orchestrator))
    processes = await asyncio.gather(*probes)
    _print_processes(processes)
    if any(process.state is State.LATE for process in processes):
        print(_ABOUT_LATE)
    growths = {process.name: process.growth for process in processes if process.growth}
    for line in grown_timeouts.lines(growths, names={process.address: process.name for process in processes}):
        print(line)
    await warnings.print_advice(data_directory, clusters)
    own_problems = await asyncio.gather(*(servers.own_problems(name, others[name]) for name in others))
    warnings.print_warnings(Warnings([text for texts in own_problems for text in texts]))
    by_service = {service: clusters[name] for name, service in warnings.SERVICES.items()}
    warnings.print_warnings(await warnings.CHECKS.about_live_shop(by_service.__getitem__, fresh=True))


def _print_processes(processes: Sequence[_Process]) -> None:
    table = table_of("process", "address", "health", "version", numbers=())
    for process in processes:
        table.add_row(process.name, process.address, _HEALTH[process.state], process.version)
    print_table(table)


async def _probe(service: str, address: str) -> _Process:
    async def ask(process: StubChannel) -> GetCountersResponse:
        return await IntrospectionServiceStub(process).GetCounters(GetCountersRequest(), timeout=_TIMEOUT_S)

    state = (await servers.states_of([address], None, timeout_s=_TIMEOUT_S))[address]
    if state in (State.SERVING, State.NOT_READY):
        (response,) = await ask_each([address], ask)
        if isinstance(response, GetCountersResponse):
            return _Process(response.node_id, address, state, response.version, grown_timeouts.growth_in(response))
    return _Process(service, address, state)


async def _probe_orchestrator(address: str) -> _Process:
    try:
        reply = await asyncio.to_thread(plain_http.get, address, "/readyz", timeout_s=_READINESS_TIMEOUT_S)
    except ConnectionError as error:
        return _Process(ORCHESTRATOR, address, State.LATE if isinstance(error.__cause__, TimeoutError) else State.DOWN)
    return _Process(ORCHESTRATOR, address, State.SERVING if reply.status == HTTPStatus.OK else State.NOT_READY)
