import pytest
from structlog.testing import CapturingLogger

from tests.support.db_node.primary import Primary
from tests.support.two_phase_commit.builders import attempt, commit, compensation, transaction
from utils.pb import two_phase_commit_pb2 as pb
from utils.two_phase_commit import convert
from utils.two_phase_commit.io import participant_service


async def test_the_log_shows_the_stock_of_an_orders_books_but_no_unknown_title(monkeypatch: pytest.MonkeyPatch) -> None:
    log = CapturingLogger()
    monkeypatch.setattr(participant_service, "log", log)
    primary = Primary()
    await primary.write_all({"stock:Emma": 5, "stock:Persuasion": 1})
    servicer = participant_service.ParticipantServicer(primary.participant)
    orders = [transaction(attempt(), ("Emma", 2)), transaction(attempt(order=2), ("Persuasion", 2), ("I am Ada", 1))]

    await servicer.Prepare(pb.PrepareRequest(transactions=map(convert.transaction_to_proto, orders)), None)
    await servicer.Decide(pb.DecideRequest(decisions=[convert.decision_to_proto(commit(attempt()))]), None)
    await servicer.Compensate(convert.compensation_to_proto(compensation(("Emma", 1))), None)

    assert [(call.args[0], call.kwargs["stock"]) for call in log.calls] == [
        ("answered a prepare", {"Emma": 5}),
        ("answered a prepare", {"Persuasion": 1}),
        ("carried out a decision", {"Emma": 3}),
        ("compensated", {"Emma": 4}),
    ]
