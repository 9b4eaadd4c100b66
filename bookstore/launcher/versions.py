"""The version that each process of a local shop runs.

| a process | its version |
|---|---|
| serves gRPC | what it reports, or OLD if it reports none |
| serves only HTTP | the launcher's, or UNKNOWN if it has restarted and the code has changed |
| is down, or does not respond in time | UNKNOWN |
"""

from typing import Final

from bookstore.launcher.state import SystemState
from bookstore.launcher.system import PAGE, POSTGRES
from utils.cluster.node_status import ask_each
from utils.cluster.topology import BACK_OFFICE, HOST, ORCHESTRATOR
from utils.pb.introspection_pb2 import GetCountersRequest
from utils.pb.introspection_pb2_grpc import IntrospectionServiceStub
from utils.rpc.channel import StubChannel

OLD: Final = "<=1.1"
UNKNOWN: Final = "-"
_TIMEOUT_S: Final = 2.0
_HTTP_ONLY: Final = (ORCHESTRATOR, PAGE, BACK_OFFICE)


async def version_by_process(system: SystemState, *, has_code_changed: bool) -> dict[str, str]:
    versions = {process.name: UNKNOWN for process in system.processes}
    addresses = {}
    for process in system.processes:
        if process.pid is None or process.name == POSTGRES:
            continue
        if process.name not in _HTTP_ONLY:
            addresses[process.name] = f"{HOST}:{process.port}"
        elif not (has_code_changed and process.restarts):
            versions[process.name] = system.code.version if system.code else OLD
    reported = zip(addresses, await ask_each(addresses.values(), _ask), strict=True)
    return versions | {name: version for name, version in reported if isinstance(version, str)}


async def _ask(process: StubChannel) -> str:
    response = await IntrospectionServiceStub(process).GetCounters(GetCountersRequest(), timeout=_TIMEOUT_S)
    return response.version or OLD
