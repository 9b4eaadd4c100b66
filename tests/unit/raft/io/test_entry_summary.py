"""A log entry's summary names its commands and orders, and nothing else."""

import pytest

from db_node.database_machine import COMMAND, OrderedCopies, Prepare
from utils.raft.core.messages import LogEntry, LogEntryKind
from utils.raft.io.entry_summary import summary_of
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import PublishFinished, RecordDecision, encode
from utils.two_phase_commit.messages import Attempt, Decide, Decision

ATTEMPT = Attempt("4f1d2c3b" * 4, 4, 1)
SUMMARIES = {
    "RecordDecision: commit order 4f1d2c3b": encode([RecordDecision(OrderDecision(ATTEMPT, 7, commit=True))]),
    "Decide: abort order 4f1d2c3b": COMMAND.encode(Decide((Decision(ATTEMPT, commit=False),))),
    "Prepare: order 4f1d2c3b": COMMAND.encode(Prepare((OrderedCopies(ATTEMPT, 7, (("A Private Title", 2),)),), 0)),
    "Decide": COMMAND.encode(Decide((Decision(Attempt("Ada Lovelace", 4, 1), commit=True),))),
    "PublishFinished; PublishFinished; PublishFinished and 2 more": encode([PublishFinished(1)] * 5),
    "a command": b"Ada Lovelace",
    "a large command": bytes(100_000),
}


@pytest.mark.parametrize("summary", SUMMARIES)
def test_a_command_is_summarised(summary: str) -> None:
    assert summary_of(LogEntry(1, 1, LogEntryKind.COMMAND, SUMMARIES[summary])) == summary
