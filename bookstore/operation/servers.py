"""Finds out which servers of a service are down and which are only late, and says so in the owner's words."""

import asyncio
import contextlib
from collections.abc import Mapping, Sequence
from enum import Enum, auto
from functools import partial
from typing import Final

from bookstore.operation.probes import confirmed
from utils.cluster.node_status import ask_each, is_serving
from utils.cluster.topology import split_addresses
from utils.pb.introspection_pb2 import GetCountersRequest
from utils.pb.introspection_pb2_grpc import IntrospectionServiceStub
from utils.rpc.errors import ServiceError
from utils.rpc.names import resolve
from utils.rpc.replicas import DNS_PREFIX
from utils.rpc.transport import Credentials

_RESPONSE_TIMEOUT_S: Final = 2.0


class State(Enum):
    SERVING = auto()
    # It responds, but is starting or knows no leader.
    NOT_READY = auto()
    # It has not responded in time. An overloaded server and a dead machine look the same.
    LATE = auto()
    # It refuses connections or calls, or its name has no address.
    DOWN = auto()


# What is said about one server, and about several.
_PREDICATES: Final = {
    State.DOWN: ("is down", "are down"),
    State.LATE: ("does not respond in time", "do not respond in time"),
    State.NOT_READY: ("is not ready", "are not ready"),
}


async def states_of(addresses: Sequence[str], credentials: Credentials | None, *, timeout_s: float) -> dict[str, State]:
    """Returns the state at each address. A server counts as serving unless it fails two probes in a row."""

    async def probe(address: str) -> State:
        if address.startswith(DNS_PREFIX):
            return State.DOWN
        (result,) = await ask_each([address], partial(is_serving, timeout_s=timeout_s), credentials)
        if isinstance(result, ServiceError):
            return State.LATE if result.timed_out else State.DOWN
        return State.SERVING if result else State.NOT_READY

    # Each server gets its own second probe, whose result would otherwise be lost while another server is silent.
    probes = [
        confirmed(partial(probe, address), is_bad=lambda state: state is not State.SERVING, timeout_s=timeout_s)
        for address in addresses
    ]
    return dict(zip(addresses, await asyncio.gather(*probes), strict=True))


def about_outage(service: str, states: Mapping[str, State], effect: str) -> str:
    """Describes a service of which no server is serving. `effect` is a sentence on what happens without it."""
    if State.LATE not in states.values():
        return f"The {service} is down. {effect}"
    otherwise = effect[0].lower() + effect[1:]
    return f"The {service} does not respond in time. It may only be overloaded. Otherwise, {otherwise}"


def about_some(service: str, states: Mapping[str, State], *, is_cluster: bool) -> str:
    """Describes a service of which some servers are serving, and others are not."""
    sentences = []
    for state, (singular, plural) in _PREDICATES.items():
        if addresses := [address for address in states if states[address] is state]:
            servers = f"{len(addresses)} of the {len(states)} servers for {service}"
            sentences.append(f"{servers} {singular if len(addresses) == 1 else plural} ({', '.join(addresses)}).")
    serving = sum(state is State.SERVING for state in states.values())
    # A node stays healthy for a while after its cluster has lost the majority, so a minority proves nothing.
    if is_cluster and 2 * serving <= len(states):
        sentences.append("This may slow down or stop the shop.")
    else:
        sentences.append(f"The {service} still works, but another failure may stop it.")
    return " ".join(sentences)


async def resolved_addresses(entries: tuple[str, ...]) -> list[str]:
    resolved = await asyncio.gather(*map(_replicas, split_addresses(",".join(entries))))
    return [address for replicas in resolved for address in replicas]


async def _replicas(entry: str) -> list[str]:
    """Returns the addresses of an entry, or the entry itself if it is a name without any."""
    if entry.startswith(DNS_PREFIX):
        with contextlib.suppress(OSError, ValueError):
            async with asyncio.timeout(_RESPONSE_TIMEOUT_S):
                return sorted(await resolve(entry.removeprefix(DNS_PREFIX)))
    return [entry]


async def own_problems(service: str, nodes: Sequence[str]) -> list[str]:
    """Returns what a service reports about itself. A node that is down is left out."""
    responses = await ask_each(
        nodes,
        lambda node: IntrospectionServiceStub(node).GetCounters(GetCountersRequest(), timeout=_RESPONSE_TIMEOUT_S),
    )
    found = (text for it in responses if not isinstance(it, ServiceError) for text in it.problems)
    return [f"{service} {text}" for text in dict.fromkeys(found)]
