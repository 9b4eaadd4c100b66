"""Prints the node of a cluster that docker/rolling-upgrade.sh may replace now. It runs in the container `operator`.

If no node may stop, the command fails with the reason. Without --old, it succeeds once the cluster is whole.

| a node | the upgrade |
|---|---|
| is old, and is down, hangs or keeps exiting | replaces it first, because it is part of no majority |
| is old, and lags | replaces it first, if all of its peers keep up |
| is new, and is down or lags | stops no working node |
| is back without its data | stops no working node, because the recovery needs them all |
| has no leader, like all of its peers | replaces one after the other, because the new version may be the repair |
"""

import argparse
import asyncio
import contextlib
import os
import sys
from collections.abc import Collection, Mapping, Sequence

from deploy.kubernetes import health
from deploy.kubernetes.kubectl import Object
from deploy.kubernetes.node_probe import probe
from utils.cluster.topology import split_addresses
from utils.config import from_environment
from utils.identity.config import TlsConfig
from utils.rpc.transport import credentials_from, use_credentials


def next_node(nodes: Mapping[str, Object], old: Sequence[str], unhealthy: Collection[str]) -> str:
    """`nodes` has the states from `probe`. Returns "" if nothing is left to do. Raises NotReadyError."""
    for name in old:
        # Silence alone proves nothing, because the fault may be in our own network or certificate.
        if "error" in nodes[name] and name in unhealthy:
            return name
    if old and all(name in unhealthy for name in nodes):
        health.check_leaderless(nodes, old)
        return old[0]
    try:
        leader = health.check_cluster(nodes)
    except health.NotReadyError:
        if faulty := _only_faulty_node(nodes, old):
            return faulty
        raise
    # Any order is safe, but with the leader last, leadership changes only once.
    return min(old, key=lambda name: name == leader, default="")


def _only_faulty_node(nodes: Mapping[str, Object], old: Sequence[str]) -> str:
    """Returns the old node whose peers are a working majority without it, or ""."""
    for name in old:
        peers = {peer: state for peer, state in nodes.items() if peer != name}
        if 2 * len(peers) > len(nodes):
            with contextlib.suppress(health.NotReadyError):
                health.check_cluster(peers)
                return name
    return ""


async def _probe_cluster(variable: str, containers: Sequence[str]) -> dict[str, Object]:
    """The variable also has the nodes whose containers are missing, and `containers` those that have joined later."""
    ports = dict(address.rsplit(":", 1) for address in split_addresses(os.environ[variable]))
    ports = dict.fromkeys(containers, next(iter(ports.values()))) | ports
    use_credentials(credentials_from(from_environment(TlsConfig)))
    states = await asyncio.gather(*(probe(f"{host}:{port}") for host, port in ports.items()))
    return dict(zip(ports, states, strict=True))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("variable", help="the variable that has the cluster's addresses, such as DB_NODES")
    parser.add_argument("--nodes", nargs="*", default=[], help="the nodes that have a container")
    parser.add_argument("--old", nargs="*", default=[], help="the nodes that are still to be replaced")
    parser.add_argument("--unhealthy", nargs="*", default=[], help="the nodes that fail their own health check")
    arguments = parser.parse_args()
    nodes = asyncio.run(_probe_cluster(arguments.variable, arguments.nodes))
    try:
        # The prefix sets the result apart from the log lines of Compose and of our libraries.
        print(f"next={next_node(nodes, arguments.old, arguments.unhealthy)}")
    except health.NotReadyError as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
