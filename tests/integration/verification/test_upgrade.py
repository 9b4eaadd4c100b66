"""During a rolling upgrade, released services that wait for event names work with those that wait for clocks."""

import asyncio
import contextlib
import json
import sys
from asyncio.subprocess import PIPE, Process
from collections.abc import AsyncIterator
from itertools import product
from pathlib import Path
from typing import Any

import pytest

from bookstore.launcher.ports import reserve_ports
from tests.integration.verification.checkouts import EXPIRED, FINAL, assert_passed
from tests.integration.verification.processes import is_serving
from tests.integration.verification.services import Caller, VerificationServices
from tests.support.released import NEW_CODE, released_code
from tests.support.waiting import eventually_async
from utils.verification.events import CAUSAL_ORDER, FRAUD_DETECTION, SERVICES, TRANSACTION_VERIFICATION

RELEASED_ORDER = "ABDCEF"
pytestmark = pytest.mark.skipif(
    "".join(CAUSAL_ORDER) != RELEASED_ORDER, reason="a check was added, so the released services cannot take part"
)

PROGRAM = Path(__file__).with_name("one_version.py").read_text()
# The release has the helper that builds orders in another module.
RELEASED_PROGRAM = PROGRAM.replace("verification.checkouts", "verification.test_cancellation")


@contextlib.asynccontextmanager
async def python(code: Path, *arguments: str, **environment: str) -> AsyncIterator[Process]:
    process = await asyncio.create_subprocess_exec(
        sys.executable, *arguments, cwd=code, env=environment, stdin=PIPE, stdout=PIPE
    )
    try:
        yield process
    finally:
        if process.returncode is None:
            process.kill()
        await process.communicate()


async def response(version: Process) -> Any:
    line = await version.stdout.readline()
    assert line, "the process has failed"
    return json.loads(line)


async def test_every_mixture_with_the_last_release_that_waits_for_names_verifies_orders(tmp_path: Path) -> None:
    released = released_code(tmp_path, ".", ":!docs", commit="62656be")
    async with python(released, "-c", RELEASED_PROGRAM) as old, python(NEW_CODE, "-c", PROGRAM) as new:
        versions = {"old": old, "new": new}
        addresses = {name: await response(version) for name, version in versions.items()}
        for mixture in product(versions, repeat=4):
            orchestrator, *services = mixture
            peers = {service: addresses[name][service] for service, name in zip(SERVICES, services, strict=True)}
            version = versions[orchestrator]
            version.stdin.write(f"{json.dumps([peers, {}])}\n{json.dumps([peers, {'creditCard': EXPIRED}])}\n".encode())
            assert await response(version) == [["received", *RELEASED_ORDER], [], FINAL], mixture
            assert (await response(version))[:2] == [["received", *"ABD"], ["card_expired"]], mixture


@pytest.mark.parametrize("service", [TRANSACTION_VERIFICATION, FRAUD_DETECTION])
async def test_a_service_of_the_first_release_verifies_an_order_with_new_peers(
    services: VerificationServices, service: str, tmp_path: Path
) -> None:
    released = released_code(tmp_path, service, "utils", commit="0b82a98")
    [port] = reserve_ports(1)
    address = f"127.0.0.1:{port}"
    async with (
        python(released, "-m", service, BIND_HOST="127.0.0.1", PORT=str(port)),
        contextlib.AsyncExitStack() as cleanup,
    ):
        caller = Caller(services.addresses | {service: address})
        cleanup.push_async_callback(caller.close)
        await eventually_async(lambda: is_serving(address), f"{service} serves")
        responses = await caller.all_three(caller.start_message(deadline_s=9))
    assert_passed(responses)
    assert responses[2].outcome.clock.entries == FINAL
