"""Records what becomes of the executors' decisions, for the lab (utils/observe/recording.py)."""

from collections.abc import Sequence

from utils.observe import recording
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import Command, RecordDecision


def record_decided(commands: Sequence[Command], results: Sequence[OrderDecision | None]) -> None:
    """`results` are the decision log's responses to `commands`, so these decisions are durable."""
    if recording.is_on():
        for command, decision in zip(commands, results, strict=True):
            if isinstance(command, RecordDecision) and decision is not None:
                record_decision("decided", decision)


def record_decision(what: str, decision: OrderDecision) -> None:
    recording.happened(what, **decision.attempt.log_fields, commit=decision.commit)
