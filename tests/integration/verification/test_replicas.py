"""The orchestrator verifies an order with any live replica of each service. Each machine runs all three services."""

import asyncio
import socket
from collections.abc import Iterator
from contextlib import AsyncExitStack, closing

import pytest

from orchestrator.clients.verification import REQUIRED, VerificationRun, VerificationService
from orchestrator.clients.verification_client import VerificationClient
from orchestrator.model.problems import ComponentUnavailable
from orchestrator.verification import Verdict, Verification
from tests.integration.verification.checkouts import order
from tests.integration.verification.services import VerificationServices, running_services
from tests.support.relay import Relay, notice_silence_quickly
from tests.support.waiting import eventually
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.channel import Channel
from utils.verification import notifier


class VerificationReplicas:
    """Two replicas of each service, each behind a relay. An address is always that of a relay."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self._runtime = BlockingRuntime()
        self._stack = AsyncExitStack()
        self.machines: dict[str, VerificationServices] = {}
        self.relays: dict[str, Relay] = {}
        self.addresses: dict[VerificationService, list[str]] = {service: [] for service in VerificationService}
        self._runtime.run(self._start())
        monkeypatch.setattr("utils.rpc.names.resolve", self._resolve)
        self._client = VerificationClient(
            self._runtime, {service: f"dns:///{service}:1" for service in VerificationService}
        )
        self._verification = Verification(self._client, node_id="orchestrator", timeout_s=30)
        self.runs: list[VerificationRun] = []
        forget = self._client.forget
        monkeypatch.setattr(self._client, "forget", lambda run, *rest: (self.runs.append(run), forget(run, *rest)))

    async def _start(self) -> None:
        for _ in range(2):
            machine = await self._stack.enter_async_context(running_services())
            for service in VerificationService:
                relay = await self._stack.enter_async_context(Relay(machine.servers[service].port))
                self.machines[relay.address], self.relays[relay.address] = machine, relay
                self.addresses[service].append(relay.address)

    async def _resolve(self, name: str) -> list[str]:
        if not (addresses := self.addresses[VerificationService(name.removesuffix(":1"))]):
            raise socket.gaierror("no such name")
        return [f"replica@{address}" for address in addresses]

    def verify(self) -> Verdict:
        return self._verification.verify(order(), timeout_s=30)

    def used(self, service: VerificationService) -> str:
        """Returns the replica of the last run."""
        channel = self.runs[-1].replicas[service]
        assert channel is not None
        return channel.address.removeprefix("replica@")

    def close(self) -> None:
        self._verification.close()
        self._client.close()
        self._runtime.run(self._stack.aclose())
        self._runtime.close()


@pytest.fixture
def shop(monkeypatch: pytest.MonkeyPatch) -> Iterator[VerificationReplicas]:
    monkeypatch.setattr("orchestrator.clients.verification_cleanup._TIMEOUT_S", 0.2)
    monkeypatch.setattr("orchestrator.verification.SUGGESTIONS_S", 30)
    with closing(VerificationReplicas(monkeypatch)) as shop:
        yield shop


@pytest.mark.parametrize("service", REQUIRED)
def test_the_retry_after_a_silent_replica_uses_the_other(
    shop: VerificationReplicas, monkeypatch: pytest.MonkeyPatch, service: VerificationService
) -> None:
    with monkeypatch.context() as patch:
        shop.verify()
        dead = shop.used(service)
        shop.relays[dead].die()
        notice_silence_quickly(patch)
        with pytest.raises(ComponentUnavailable):
            shop.verify()
    assert "suggestions" in shop.verify().clock.entries
    assert shop.used(service) != dead


def test_a_suggestions_replica_that_misses_one_order_is_left(
    shop: VerificationReplicas, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop.verify()
    hanging = shop.machines[shop.used(VerificationService.SUGGESTIONS)]
    hanging.suggestions.work = asyncio.Event().wait
    with monkeypatch.context() as patch:
        patch.setattr("orchestrator.verification.SUGGESTIONS_S", 0.01)
        assert "suggestions" not in shop.verify().clock.entries
    assert "suggestions" in shop.verify().clock.entries
    eventually(lambda: not hanging.verifications["suggestions"].runs._started, "Forget reaches the old replica", 10)


def test_all_pairs_are_tried_while_the_replicas_cannot_reach_each_other(
    shop: VerificationReplicas, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(notifier, "Channel", lambda _, **options: Channel("127.0.0.1:1", **options))
    # Only the services' deadline is short, and it begins when the order arrives. The orchestrator's could pass before
    # that, and its Stop would then make both replicas respond.
    monkeypatch.setattr("orchestrator.clients.verification_client.DEADLINE_SHARE", 0.005)
    pairs = []
    for _ in range(4):
        with pytest.raises(ComponentUnavailable):
            shop.verify()
        pairs.append([shop.used(service) for service in REQUIRED])
    assert not set(pairs[0]) & set(pairs[1]), "the first retry replaces both replicas"
    assert len({tuple(pair) for pair in pairs}) == 4


def test_orders_are_verified_while_the_name_of_suggestions_has_no_address(
    shop: VerificationReplicas, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Keep the peers from looking up the made-up name.
    monkeypatch.setattr(
        notifier,
        "Channel",
        lambda address, **options: Channel(address.replace("suggestions:", "127.0.0.1:"), **options),
    )
    shop.addresses[VerificationService.SUGGESTIONS] = []
    verdict = shop.verify()
    assert (verdict.reasons, verdict.books) == ((), ())
