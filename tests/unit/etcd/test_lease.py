"""A node treats its lease as expired before etcd expires it, and never treats that lease as valid again."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from utils.etcd.errors import EtcdUnavailableError
from utils.etcd.lease import CLOCK_DRIFT_MAX, Lease, wanted_ttl_s
from utils.pb import etcd_pb2 as pb

GRANTED_S = 1


class EtcdDouble:
    """A fake etcd that responds after `late_s` seconds. Renewals grant `ttl_s` seconds, or time out if that is None."""

    def __init__(self) -> None:
        self.late_s = 0.0
        self.ttl_s: int | None = GRANTED_S
        self.delay = Mock(growth_s=0.0)
        self.grants = 0
        self.asked = 0
        self.given_up = 0
        self.revoked: list[int] = []

    async def grant_lease(self, ttl_s: int, *, timeout_s: float) -> pb.LeaseGrantResponse:
        await asyncio.sleep(self.late_s)
        self.grants += 1
        return pb.LeaseGrantResponse(ID=self.grants, TTL=ttl_s)

    async def keep_lease_alive(self, lease_id: int, *, timeout_s: float) -> int:
        self.asked += 1
        await asyncio.sleep(self.late_s if self.ttl_s is not None else timeout_s)
        if self.ttl_s is None:
            self.given_up += 1
            raise EtcdUnavailableError("unavailable")
        return self.ttl_s

    async def revoke_lease(self, lease_id: int, *, timeout_s: float) -> None:
        self.revoked.append(lease_id)
        if self.ttl_s is None:
            raise EtcdUnavailableError("unavailable")


async def granted(etcd: EtcdDouble) -> Lease:
    return await Lease.grant(etcd, GRANTED_S)


async def test_the_ttl_counts_from_the_request_and_allows_for_clock_drift() -> None:
    etcd = EtcdDouble()
    etcd.late_s = 0.3
    asked_at = asyncio.get_running_loop().time()
    lease = await granted(etcd)
    assert lease.is_held
    assert lease.ends_at == pytest.approx(asked_at + GRANTED_S * (1 - CLOCK_DRIFT_MAX))


async def test_it_is_held_for_as_long_as_it_is_extended() -> None:
    etcd = EtcdDouble()
    lease = await granted(etcd)
    keeping = asyncio.create_task(lease.keep_alive())
    await asyncio.sleep(1.5 * GRANTED_S)
    assert lease.is_held
    assert not keeping.done()
    etcd.ttl_s = 0
    await asyncio.wait_for(keeping, 5)
    assert not lease.is_held, "etcd reported that the lease expired"


async def test_it_expires_when_etcd_does_not_respond() -> None:
    etcd = EtcdDouble()
    lease = await granted(etcd)
    etcd.ttl_s = None
    await asyncio.wait_for(lease.keep_alive(), 5)
    assert etcd.asked >= 2, "it has been tried more than once"
    assert etcd.given_up == etcd.asked, "a timeout makes the client fail over"
    assert not lease.is_held


async def test_a_late_response_does_not_revive_an_expired_lease(monkeypatch: pytest.MonkeyPatch) -> None:
    """Simulates a process that was paused between the request and the response."""
    etcd = EtcdDouble()
    lease = await granted(etcd)
    loop = asyncio.get_running_loop()
    before = loop.time

    async def respond_late(lease_id: int, *, timeout_s: float) -> int:
        monkeypatch.setattr(loop, "time", lambda: before() + 3_600)
        return GRANTED_S

    monkeypatch.setattr(etcd, "keep_lease_alive", respond_late)
    await lease.keep_alive()
    assert not lease.is_held
    monkeypatch.undo()
    assert not lease.is_held, "the lease stays expired"


async def long_lease(etcd: EtcdDouble) -> Lease:
    etcd.delay.growth_s = 8
    etcd.ttl_s = wanted_ttl_s(etcd, GRANTED_S)
    assert etcd.ttl_s == GRANTED_S + 16
    return await Lease.grant(etcd, etcd.ttl_s)


async def test_a_long_lease_is_replaced_only_when_renewals_are_quick_again() -> None:
    etcd = EtcdDouble()
    lease = await long_lease(etcd)
    move_keys = AsyncMock(return_value=True)
    keeping = asyncio.create_task(lease.keep_alive_and_shorten(GRANTED_S, move_keys))
    await asyncio.sleep(60)
    move_keys.assert_not_called()
    etcd.delay.growth_s = 0
    await asyncio.sleep(2 * GRANTED_S)
    move_keys.assert_awaited_once_with(2)
    assert (lease.id, lease.is_held) == (2, True)
    keeping.cancel()


@pytest.mark.parametrize("outcome", [False, EtcdUnavailableError("unavailable")])
async def test_it_expires_if_its_keys_may_not_have_moved(outcome: object) -> None:
    etcd = EtcdDouble()
    lease = await long_lease(etcd)
    etcd.delay.growth_s = 0
    await asyncio.wait_for(lease.keep_alive_and_shorten(GRANTED_S, AsyncMock(side_effect=[outcome])), 60)
    assert not lease.is_held


@pytest.mark.parametrize("ttl_s", [GRANTED_S, None])
async def test_a_revoked_lease_is_not_held_even_if_etcd_is_unavailable(ttl_s: int | None) -> None:
    etcd = EtcdDouble()
    lease = await granted(etcd)
    etcd.ttl_s = ttl_s
    await lease.revoke()
    assert not lease.is_held
    assert etcd.revoked == [lease.id]
