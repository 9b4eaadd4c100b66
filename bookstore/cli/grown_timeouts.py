"""The lines of `status` about timeouts that are longer than usual (utils/runtime/delays.py).

They are no warnings, because timeouts grow so that the shop keeps working, and shrink again by themselves. So Today,
the emails about faults and `up` do not mention them.
"""

import asyncio
import re
from collections import defaultdict
from collections.abc import Mapping
from typing import Final

from bookstore.cli import internal_pages
from bookstore.launcher.state import SystemState
from bookstore.launcher.system import PAGE, POSTGRES
from bookstore.operation.clusters import and_list
from utils.api.problem_list import TIMEOUTS_PATH
from utils.cluster.node_status import ask_each
from utils.cluster.topology import BACK_OFFICE, HOST, ORCHESTRATOR
from utils.pb.introspection_pb2 import GetCountersRequest, GetCountersResponse
from utils.pb.introspection_pb2_grpc import IntrospectionServiceStub
from utils.rpc.channel import StubChannel
from utils.runtime.delays import Growth

_TIMEOUT_S: Final = 2.0
# These take no part in a failover.
_NOT_ASKED: Final = (PAGE, BACK_OFFICE, POSTGRES)
_ADDRESS: Final = re.compile(r"\S+:\d+")


async def describe(system: SystemState) -> list[str]:
    """Returns one line for each cause. It omits a process that does not respond."""
    addresses = {process.name: f"{HOST}:{process.port}" for process in system.processes}
    asked = [name for name in addresses if name not in _NOT_ASKED]
    results = await asyncio.gather(*(_growth_of(system, name, addresses[name]) for name in asked))
    growths = {name: growth for name, growth in zip(asked, results, strict=True) if growth}
    return lines(growths, names={address: name for name, address in addresses.items()})


def lines(growths: Mapping[str, Growth], names: Mapping[str, str]) -> list[str]:
    """`growths` is by process name. `names` has the name of the process at each address."""
    by_cause: dict[str, dict[str, float]] = defaultdict(dict)
    for name, growth in growths.items():
        cause = _ADDRESS.sub(lambda address: names.get(address[0], address[0]), growth.cause)
        by_cause[cause][name] = growth.seconds
    return [
        f"Timeouts in {and_list(list(seconds))} have grown by up to {max(seconds.values()):.1f} s, because {cause}."
        for cause, seconds in by_cause.items()
    ]


async def _growth_of(system: SystemState, name: str, address: str) -> Growth | None:
    if name == ORCHESTRATOR:
        return await _ask_orchestrator(system)
    (result,) = await ask_each([address], _ask)
    return result if isinstance(result, Growth) else None


async def _ask(process: StubChannel) -> Growth | None:
    return growth_in(await IntrospectionServiceStub(process).GetCounters(GetCountersRequest(), timeout=_TIMEOUT_S))


def growth_in(response: GetCountersResponse) -> Growth | None:
    if not response.HasField("timeout_growth"):
        return None
    return Growth(response.timeout_growth.seconds, response.timeout_growth.cause)


async def _ask_orchestrator(system: SystemState) -> Growth | None:
    try:
        fields = await internal_pages.read(system, ORCHESTRATOR, TIMEOUTS_PATH)
    except OSError:
        # A warning names a token that cannot be read.
        return None
    return Growth(**fields) if fields else None
