"""The verification services as real processes: configuration, health checks, logs and shutdown."""

import asyncio
import json
import signal
from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path

import pytest

from bookstore.launcher.system import free_ports
from tests.integration.verification.processes import is_serving, start_process
from tests.integration.verification.services import Caller
from tests.support.waiting import eventually_async
from utils.pb import order_pb2
from utils.verification.events import FRAUD_DETECTION, SUGGESTIONS, TRANSACTION_VERIFICATION

SERVICES = (TRANSACTION_VERIFICATION, FRAUD_DETECTION)
# These log fields contain arbitrary digits, so they could match part of a card number by chance.
NUMBERS_OF_OTHERS = {"timestamp", "order_id", "run", "address", "port"}
SECRET_CARD = order_pb2.PaymentCard(number="4012 8888 8888 1881", expiration_date="12/99", cvv="739")
LOG_OPENED_FILES = """
import sys
sys.addaudithook(lambda event, arguments: event == "open" and print("opened", arguments[0], file=sys.stderr))
"""


@pytest.fixture
async def ports() -> dict[str, int]:
    return free_ports((*SERVICES, SUGGESTIONS))


@pytest.fixture
async def processes(ports: dict[str, int], tmp_path: Path) -> AsyncIterator[dict[str, asyncio.subprocess.Process]]:
    started = {
        service: await start_process(
            service, tmp_path / service, BIND_HOST="127.0.0.1", PORT=str(ports[service]), NODE_ID=f"{service}_7"
        )
        for service in SERVICES
    }
    try:
        for service in SERVICES:
            await eventually_async(partial(is_serving, f"127.0.0.1:{ports[service]}"), f"{service} serves")
        yield started
    finally:
        for process in started.values():
            if process.returncode is None:
                process.kill()
            await process.wait()


async def test_an_order_passes_and_leaves_no_card_in_any_log(
    processes: dict[str, asyncio.subprocess.Process], ports: dict[str, int], tmp_path: Path
) -> None:
    caller = Caller({service: f"127.0.0.1:{port}" for service, port in ports.items()})
    good, bad = caller.start_message(), caller.start_message()
    known_number = order_pb2.PaymentCard(number=SECRET_CARD.number)
    verified, _ = await asyncio.gather(caller.verify(good, card=SECRET_CARD), caller.detect(good, card=known_number))
    assert verified.instrument.last_four == "1881"
    wrong = order_pb2.PaymentCard(number="4012 8888 8888 1882", expiration_date="12/99", cvv="739")
    rejected, _ = await asyncio.gather(caller.verify(bad, card=wrong), caller.detect(bad, card=known_number))
    assert [reason.code for reason in rejected.outcome.reasons] == ["card_number_invalid"]
    await caller.close()
    for service, process in processes.items():
        process.send_signal(signal.SIGTERM)
        assert await asyncio.wait_for(process.wait(), 10) == 0, service
        lines = [json.loads(line) for line in (tmp_path / service).read_text().splitlines()]
        assert {start.run_id.order_id for start in (good, bad)} <= {line.get("order_id") for line in lines}
        assert {line["node_id"] for line in lines} == {f"{service}_7"}
        output = str([{name: line[name] for name in line.keys() - NUMBERS_OF_OTHERS} for line in lines])
        for secret in ("4012", "8888", "739", "mari@", "Maasikas"):
            assert secret not in output


async def test_no_order_waits_for_the_country_names_to_load(ports: dict[str, int], tmp_path: Path) -> None:
    """Loading blocks the event loop. On a busy machine, the orchestrator would find the service silent."""
    (tmp_path / "sitecustomize.py").write_text(LOG_OPENED_FILES)
    log, port = tmp_path / "log", ports[TRANSACTION_VERIFICATION]
    caller = Caller({service: f"127.0.0.1:{port}" for service, port in ports.items()})
    process = await start_process(
        TRANSACTION_VERIFICATION, log, BIND_HOST="127.0.0.1", PORT=str(port), PYTHONPATH=str(tmp_path)
    )
    try:
        await eventually_async(partial(is_serving, f"127.0.0.1:{port}"), "the service serves")
        # This country is looked up in every table of names.
        address = order_pb2.Address(street="1 Main Street", city="Hull", zip="1", country="UK (Yorkshire)")
        response = await caller.verify(caller.start_message(), billing_address=address)
    finally:
        await caller.close()
        process.kill()
        await process.wait()
    assert [reason.code for reason in response.outcome.reasons] == ["zip_invalid"]
    before_serving, while_serving = log.read_text().split('"event": "serving"')
    for package in ("/babel/", "/pycountry/"):
        assert package in before_serving
        assert package not in while_serving


@pytest.mark.parametrize(
    ("service", "name", "value"),
    [(TRANSACTION_VERIFICATION, "PORT", "99999"), (FRAUD_DETECTION, "FRAUD_REJECT_SCORE", "0")],
)
async def test_a_wrong_variable_is_named(service: str, name: str, value: str, tmp_path: Path) -> None:
    log = tmp_path / "log"
    process = await start_process(service, log, **{name: value})
    assert await asyncio.wait_for(process.wait(), 20) == 2
    assert log.read_text().startswith(f"configuration: {name} must be from")
