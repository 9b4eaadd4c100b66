"""Tests the verification services as real processes.

A service calls the generative model if it has an API key. Without a key, it does not even import the client library.
"""

import asyncio
import json
import sys
from functools import partial
from pathlib import Path

import grpc
import pytest
from grpc_health.v1 import health_pb2, health_pb2_grpc

from bookstore.launcher.system import free_ports
from bookstore.operation.servers import own_problems
from tests.integration.generative_ai.real_client import KEY
from tests.integration.verification.processes import is_serving, start_process
from tests.integration.verification.services import Caller
from tests.support.fake_generative_ai import FakeGenerativeAi, refuses
from tests.support.waiting import eventually_async
from utils.pb import suggestions_pb2, suggestions_pb2_grpc
from utils.verification.events import FRAUD_DETECTION, SERVICES, SUGGESTIONS, events_of

# Importing google-genai takes seconds with a cold disk cache.
LOADED_WITHIN_S = 60


class SuggestionsCaller(Caller):
    """A Caller that requests real suggestions, for a basket that contains "Dune"."""

    async def suggest(self, start: object) -> suggestions_pb2.SuggestBooksResponse:
        stub = suggestions_pb2_grpc.SuggestionsServiceStub(self.channels[SUGGESTIONS])
        request = suggestions_pb2.SuggestBooksRequest(start=start, titles=["Dune"], limit=3)
        response: suggestions_pb2.SuggestBooksResponse = await stub.SuggestBooks(request, timeout=10)
        return response


@pytest.mark.slow
async def test_both_services_call_the_model_and_fall_back_if_it_fails(fake: FakeGenerativeAi, tmp_path: Path) -> None:
    fake.reply = refuses(503, "UNAVAILABLE")
    ports = free_ports(SERVICES)
    processes = [
        await start_process(
            service, tmp_path / service, BIND_HOST="127.0.0.1", PORT=str(ports[service]), GOOGLE_API_KEY=KEY,
            # Nothing listens on this PostgreSQL port, so suggestions fall back to the catalogue.
            GOOGLE_API_BASE_URL=fake.url, DATABASE_URL="postgresql://127.0.0.1:1/none",
            DB_NODES="127.0.0.1:1",
        )
        for service in SERVICES
    ]  # fmt: skip
    shop = SuggestionsCaller({service: f"127.0.0.1:{port}" for service, port in ports.items()})
    try:
        for service in set(SERVICES) - {SUGGESTIONS}:
            await eventually_async(partial(is_serving, shop.addresses[service]), f"{service} serves", LOADED_WITHIN_S)
        # The suggestions service is unhealthy without PostgreSQL but still serves requests, so accept any status.
        async with asyncio.timeout(LOADED_WITHIN_S), grpc.aio.insecure_channel(shop.addresses[SUGGESTIONS]) as channel:
            await health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest(), wait_for_ready=True)
        verified, detected, suggested = await shop.all_three(shop.start_message())
        counts = [len(part.outcome.events) for part in (verified, detected, suggested)]
        assert counts == [len(events_of(service)) for service in SERVICES]
        assert "second_opinion" not in {signal.code for signal in detected.signals}
        assert (suggested.source, len(suggested.books)) == ("static", 3)
        assert sorted(request.is_for_books for request in fake.received) == [False, True], "the first order asks"
        for service in (FRAUD_DETECTION, SUGGESTIONS):
            (warning,) = await eventually_async(partial(own_problems, service, [shop.addresses[service]]), "a warning")
            assert warning.startswith(f"{service} works without generative AI, because its latest prompt failed")
        for process in processes:
            process.terminate()
            assert await asyncio.wait_for(process.wait(), 20) == 0
    finally:
        for process in processes:
            if process.returncode is None:
                process.kill()
            await process.wait()
        await shop.close()
    logs = {service: (tmp_path / service).read_text() for service in SERVICES}
    for service in (FRAUD_DETECTION, SUGGESTIONS):
        failures = {json.loads(line).get("failure") for line in logs[service].splitlines()}
        assert "http" in failures
    assert not any(KEY in text for text in logs.values())


async def test_the_model_client_is_not_imported_without_a_key() -> None:
    code = (
        "import sys, fraud_detection.__main__, suggestions.__main__;"
        "from utils.generative_ai.client import open_generative_ai;"
        "from fraud_detection.config import FraudDetectionConfig;"
        "assert open_generative_ai(FraudDetectionConfig()) is None;"
        "loaded = {'google.genai', 'pydantic', 'httpx2', 'httpx', 'requests'} & sys.modules.keys();"
        "sys.exit(str(loaded) if loaded else 0)"
    )
    process = await asyncio.create_subprocess_exec(sys.executable, "-c", code, stderr=asyncio.subprocess.PIPE)
    _, stderr = await process.communicate()
    assert process.returncode == 0, stderr.decode()
