"""The important states. A campaign that never reaches one says nothing about its code, and so it reports that."""

from collections.abc import Iterable
from typing import Final

from tests.faults.system import added_participant, aimed, failing_orders, failovers, resizing, starvation, transfers
from tests.faults.system.customers import FINDS_QUEUE_FULL
from tests.faults.system.world.events import Event
from tests.faults.system.world.patches import FENCED
from utils.rpc.containment import BUG_EVENT

# Each state, with the text of the event that shows it.
LOGGED: Final = {
    "the queue evicts orders": "orders evicted",
    "a node installs its leader's snapshot": "this node has installed a snapshot from the leader",
    "a leader replaces uncommitted entries": "the leader replaced entries of this node",
    "a coordinator abandons an attempt": "attempt abandoned",
    "a participant asks about an attempt in doubt": "asked about attempts in doubt",
    "an order is refunded": "refunded",
    "calls take a detour": "calls take a detour around a faulty link",
    "timeouts grow": "timeouts grow",
    "the queue refills PostgreSQL": "wrote order records that PostgreSQL lacked",
}
_OBSERVED: Final = {
    "an order meets a bug": BUG_EVENT,
    "decisions are garbage-collected": "COLLECTS DECISIONS",
    "the watermark passes an unfinished order": "PASSES UNFINISHED ORDERS",
    "the queue writes a paged snapshot": "WRITES A PAGED SNAPSHOT",
    "the queue restores a paged snapshot": "READS A PAGED SNAPSHOT",
    "payment evicts payments": "FINDS A PAYMENT EVICTED",
    "the queue refuses an order": FINDS_QUEUE_FULL,
    "a reset meets a full queue": "AIMS AT a full queue",
    "the queue records a rejection": "IS REJECTED BY VERIFICATION",
    "a customer without a key has ordered nothing": "LEAVES WITHOUT AN ORDER",
    "a customer repeats an unconfirmed order": "REPEATS AN UNCONFIRMED ORDER",
    "an unconfirmed order is stored": "FINDS AN UNCONFIRMED ORDER STORED",
    "an unconfirmed order is not stored": "FINDS AN UNCONFIRMED ORDER MISSING",
    "the power fails after an acknowledgement": "AIMS AT an acknowledgement",
    "a reset loses a response": "AIMS AT a response",
    "a deposed leader runs beside its successor": "AIMS AT a deposed leader",
    "a deposed Bully leader writes a decision": FENCED,
    "payment rebuilds its journal between the votes": "AIMS AT a lost vote",
    "a snapshot is taken in the middle of an order": "AIMS AT a busy snapshot",
    "the owner cancels a failing order": failing_orders.CANCELS,
    "a failing order's bug is fixed": failing_orders.FIXES,
    "an added participant fails to prepare a held order again": added_participant.PREPARES_AGAIN,
    "an added participant is removed while it is down": added_participant.IS_REMOVED,
    "an import crosses a slow link": transfers.IMPORT,
    "a node catches up on a slow link": transfers.CATCH_UP,
    "a reader loads large pages on a slow link": transfers.READ,
    "a starved shop sells": starvation.SELLS,
    "a leader fails on a calm machine": failovers.timed(failovers.CALM),
    "a leader fails during brief pauses": failovers.timed(failovers.PAUSED),
    "a leader fails soon after starvation": failovers.timed(failovers.AFTER_STARVATION),
    "a connection that swallows messages is replaced": failovers.REPLACED,
}
OF_MEMBERSHIP: Final = {
    "a cluster grows from one node": resizing.GROWS_FROM_ONE,
    "a cluster shrinks to one node": resizing.SHRINKS_TO_ONE,
    "a cluster grows to five nodes": resizing.GROWS_TO_FIVE,
    "a removed id returns empty, with recovery": resizing.RETURNS[True],
    "a removed id returns empty, without recovery": resizing.RETURNS[False],
    "a partition interrupts a node that catches up": resizing.CATCHING_UP,
    "a node is removed during an election": resizing.DURING_AN_ELECTION,
    "two removals run concurrently": resizing.TWO_REMOVALS,
    "a command is interrupted": resizing.INTERRUPTED,
}
_AIMED: Final = {f'a fault follows "{step}"': f"AIMS AT {step}" for step in (*aimed.STEPS, *aimed.RARE_STEPS)}
STATES: Final = LOGGED | _OBSERVED | OF_MEMBERSHIP | _AIMED


def reached(events: Iterable[Event]) -> set[str]:
    texts = {event.text for event in events}
    return {state for state, text in STATES.items() if text in texts}
