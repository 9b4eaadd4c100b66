"""The keys of a dispute's notices. They are its only record if an older queue or payment service handled it."""

import re
from collections.abc import Iterable
from typing import Final

from bookstore.shop.rules.record.disputes import UNREPORTED_DISPUTE, Dispute, DisputeState, DisputeStatus

# Stripe's id of the dispute and, once it is closed, its outcome.
_KEY: Final = re.compile(r"(d[up]_.*?)(?: (lost|won))?")


def with_noticed(stored: tuple[Dispute, ...], keys: Iterable[str]) -> tuple[Dispute, ...]:
    """Returns the disputes that only a notice records, followed by the `stored` ones. Their amounts are not known."""
    states: dict[str, DisputeState] = {}
    for key in filter(None, map(_KEY.fullmatch, keys)):
        states = {known: state for known, state in states.items() if not known.startswith(UNREPORTED_DISPUTE)}
        state = DisputeState(key[2] or DisputeState.OPEN)
        states[key[1]] = max(state, states.get(key[1], state), key=list(DisputeState).index)
    for dispute in stored:
        states.pop(dispute.dispute_id, None)
    return (*(Dispute(dispute_id, DisputeStatus(state)) for dispute_id, state in states.items()), *stored)


def marked(dispute_id: str) -> str:
    """The prefix marks a notice as a dispute's, and Stripe may change the form of its ids."""
    return dispute_id if dispute_id.startswith(("du_", "dp_")) else f"du_{dispute_id}"


def key_of(dispute: Dispute) -> str:
    """Returns the key of the notice about this status. A client of a released version reads the dispute from it."""
    if dispute.details.is_appeal:
        return f"appeal {dispute.dispute_id} {dispute.details.due_at_ms}"
    if dispute.status is DisputeStatus.INQUIRY:
        return f"inquiry {dispute.dispute_id}"
    return (
        dispute.dispute_id if dispute.status is DisputeStatus.OPEN else f"{dispute.dispute_id} {dispute.status.state}"
    )
