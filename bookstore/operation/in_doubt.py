"""Collects the orders in doubt from the participants of two-phase commit. It needs neither executors nor the queue."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec

from utils.domain.order_number import order_number
from utils.pb.in_doubt_pb2 import AttemptInDoubt
from utils.rpc.errors import ServiceError
from utils.two_phase_commit.io.in_doubt import UNKNOWN_METHOD, list_in_doubt

# This is enough for a cluster to elect a new leader.
TIMEOUT_S: Final = 5.0


class OrderInDoubt(msgspec.Struct, frozen=True):
    """An order for which one participant has voted to commit, and has not applied a decision."""

    order_number: str
    order_id: str
    participant: str
    epoch: int
    attempt: int
    age_s: float
    # True if the participant does not know when it voted, as after a restart.
    is_age_lower_bound: bool
    # The copies by book for the database, the charge for payment, and its own `Work` for an added participant.
    holds: Any


class InDoubtReport(msgspec.Struct, frozen=True):
    orders: list[OrderInDoubt]
    # The participants whose orders are missing, each with a text that continues a sentence after its name.
    unknown: dict[str, str]


async def orders_in_doubt(participants: Mapping[str, Sequence[str]]) -> InDoubtReport:
    """`participants` has the addresses of each one's processes. The orders are sorted by their arrival in the queue."""
    results = await asyncio.gather(*map(_ask, participants.values()))
    found: list[tuple[str, AttemptInDoubt]] = []
    unknown = {}
    for name, result in zip(participants, results, strict=True):
        if isinstance(result, str):
            unknown[name] = result
        else:
            found += [(name, attempt) for attempt in result]
    found.sort(key=lambda pair: pair[1].position)
    return InDoubtReport([_order(name, attempt) for name, attempt in found], unknown)


async def _ask(addresses: Sequence[str]) -> Sequence[AttemptInDoubt] | str:
    """Returns the participant's attempts, or why they are unknown."""
    if not addresses:
        return "was not asked, because its address is not known"
    try:
        return await list_in_doubt(addresses, timeout_s=TIMEOUT_S)
    except UNKNOWN_METHOD as error:
        return f"refused the call, as it does while it runs release 2.0 ({error.message})"
    except ServiceError as error:
        return f"{'did not respond' if error.is_outage else 'failed'} ({error.message})"


def _order(participant: str, message: AttemptInDoubt) -> OrderInDoubt:
    return OrderInDoubt(
        order_number=order_number(message.position),
        order_id=message.attempt.order_id,
        participant=participant,
        epoch=message.attempt.epoch,
        attempt=message.attempt.number,
        age_s=message.age_ms / 1_000,
        is_age_lower_bound=message.is_age_lower_bound,
        holds=msgspec.json.decode(message.holds),
    )
