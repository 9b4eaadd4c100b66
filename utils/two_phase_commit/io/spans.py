"""Adds votes and decisions to the spans of the coordinator and the participants."""

from utils.clocks.history import PackedClock, unpack_clock
from utils.observe import tracing
from utils.two_phase_commit.messages import Attempt, Vote


def annotate_vote(vote: Vote, clock: PackedClock | None = None) -> None:
    """`clock` is needed in a batched call, where the order's vector clock identifies its span."""
    if tracing.here():
        reasons = {"bookstore.reasons": [reason.code for reason in vote.reasons]} if vote.reasons else {}
        _annotate(vote.attempt, clock, {"bookstore.vote": vote.kind.value, **reasons})


def annotate_decision(attempt: Attempt, clock: PackedClock | None = None, *, commit: bool) -> None:
    if tracing.here():
        _annotate(attempt, clock, {"bookstore.decision": "commit" if commit else "abort"})


def _annotate(attempt: Attempt, clock: PackedClock | None, attributes: tracing.Attributes) -> None:
    fields = {f"bookstore.{name}": value for name, value in attempt.log_fields.items()}
    tracing.annotate({**fields, **attributes}, clock=None if clock is None else unpack_clock(clock).entries)
