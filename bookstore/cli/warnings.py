"""What the commands say about the problems of the clusters, of the services, and of the shop."""

import argparse
import asyncio
import contextlib
import functools
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from typing import Final

from bookstore.cli import extension, hints, internal_pages
from bookstore.cli.checks import Warnings
from bookstore.cli.nodes import addressed_nodes, is_remote
from bookstore.launcher.state import SystemState
from bookstore.launcher.system import PAGE, POSTGRES
from bookstore.operation import servers
from bookstore.operation.advice import Advice, advise
from bookstore.operation.clusters import FormatCommand, plain_command
from utils.api import problem_list
from utils.cluster.topology import ORCHESTRATOR, PAYMENT
from utils.storage.postgres_stand_in import StandIn

CHECKS: Final = extension.installed().checks()
INTERVAL_S: Final = 5.0
# After a process has changed, the clusters are checked soon, and then less and less often.
ADVICE_PAUSE_S_MIN: Final = 2.0
_ADVICE_PAUSE_S_MAX: Final = 60.0
_USERS_OF_AI: Final = ("fraud_detection", "suggestions")
_HTTP_ONLY: Final = (ORCHESTRATOR, PAGE)
# The problems of the other services are part of the advice.
_UNCLUSTERED: Final = (*_HTTP_ONLY, "transaction_verification", *_USERS_OF_AI)
# The service of each cluster. Payment is a cluster only on Kubernetes.
SERVICES: Final = {name: name for name in ("order_queue", "order_executor", "db_node")} | {"payment": PAYMENT}


def command_for(data_directory: Path) -> FormatCommand:
    return plain_command if is_remote() else functools.partial(hints.command, data_directory)


def cluster_addresses(data_directory: Path) -> dict[str, list[str]]:
    nodes = {}
    for name, service in SERVICES.items():
        # With REMOTE_SHOP=on, a command needs only the addresses of the services that it works with.
        with contextlib.suppress(SystemExit):
            nodes[name] = addressed_nodes(data_directory, argparse.Namespace(), service)
    return nodes


def local_clusters(system: SystemState) -> dict[str, list[str]]:
    return {name: system.addresses(service) for name, service in SERVICES.items()}


async def print_advice(data_directory: Path, clusters: dict[str, list[str]]) -> None:
    for advice in await advise(clusters, command_for(data_directory), about_queue=CHECKS.about_queue):
        print(f"Warning: {advice.text}")


async def lasting_advice(
    data_directory: Path, changes: asyncio.Queue[SystemState], on_check: Callable[[bool], None]
) -> AsyncIterator[str]:
    """Yields advice that two checks in a row have given, and a line when the last of it has gone.

    Until the shop is ready, that is only the advice without which it never will be. `on_check` is told if there is any.
    """
    system, pause_s = await changes.get(), ADVICE_PAUSE_S_MIN
    previous: list[Advice] = []
    shown: list[Advice] = []
    has_warned = False
    while True:
        await asyncio.sleep(ADVICE_PAUSE_S_MIN)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(pause_s - ADVICE_PAUSE_S_MIN):
                system = await changes.get()
                while not changes.empty():
                    system = changes.get_nowait()
                pause_s = 0
        nodes = local_clusters(system)
        # While the shop starts, its nodes suspect the links to those that have started later.
        advised = await advise(
            nodes,
            command_for(data_directory),
            checks_links=system.ready,
            pings_links=False,
            about_queue=CHECKS.about_queue,
        )
        found = [it for it in advised if system.ready or it.needs_owner]
        on_check(any(advice.needs_owner for advice in found))
        # A problem that has gone is reported again when it returns.
        shown = [advice for advice in shown if advice in found]
        for advice in found:
            if advice in previous and advice not in shown:
                shown.append(advice)
                has_warned = True
                yield f"Warning: {advice.text}"
        absent = {POSTGRES} if StandIn.of(data_directory).is_active() else set()
        if has_warned and not found and all(it.healthy or it.name in absent for it in system.processes):
            has_warned = False
            yield "The problems above are resolved."
        pause_s = min(2 * pause_s, _ADVICE_PAUSE_S_MAX) if pause_s and found == previous else ADVICE_PAUSE_S_MIN
        previous = found


async def current_warnings(system: SystemState, *, fresh: bool) -> Warnings:
    """Only a `fresh` check may cost a request to Stripe, or asks the services that can report nothing but bugs."""
    asked = _UNCLUSTERED if fresh else _USERS_OF_AI
    lists = await asyncio.gather(*(_own_problems(system, it.name) for it in system.processes if it.name in asked))
    found, is_complete = await CHECKS.about_live_shop(system.addresses, fresh=fresh, is_etcd_open=system.is_etcd_open)
    return Warnings([*(text for texts in lists for text in texts), *found], is_complete)


def print_warnings(warnings: Warnings) -> None:
    if not warnings.is_complete:
        print("Card payments, email or backups could not be checked, because a service is unavailable.")
    for text in warnings.found:
        print(f"Warning: {text}")


async def _own_problems(system: SystemState, name: str) -> list[str]:
    if name not in _HTTP_ONLY:
        return await servers.own_problems(name, system.addresses(name))
    try:
        texts = await internal_pages.read(system, name, problem_list.PATH)
    except OSError as error:
        return [f"{name} cannot be asked for its problems: {error}"]
    return [f"{name} {text}" for text in texts or ()]


async def news(until_live: Callable[[], Awaitable[SystemState]]) -> AsyncIterator[str]:
    """Yields each warning when it appears, and a line when the last one has gone."""
    system = await until_live()
    shown: list[str] = []
    while True:
        found, is_complete = await current_warnings(system, fresh=False)
        new = [text for text in found if text not in shown]
        for text in new:
            yield f"Warning: {text}"
        if is_complete and shown and not found:
            yield "The problems above are resolved."
        shown = found if is_complete else shown + new
        await asyncio.sleep(INTERVAL_S)
