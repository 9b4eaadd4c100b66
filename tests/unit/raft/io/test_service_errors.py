"""Every error that a proposal can raise maps to an RPC error."""

import pytest

from utils.raft.errors import NotLeaderError, OutcomeUnknownError, ProposalDroppedError, ProposalRefusedError, RaftError
from utils.raft.io.service_errors import raft_errors
from utils.rpc.errors import NotLeader, ResourceExhausted, ServiceError, Unavailable


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (ProposalDroppedError("why"), Unavailable),
        (OutcomeUnknownError("why"), Unavailable),
        (ProposalRefusedError("why"), ResourceExhausted),
        (NotLeaderError("node_2", "127.0.0.1:15072"), NotLeader),
    ],
)
def test_raft_errors_are_mapped_to_rpc_errors(error: RaftError, expected: type[ServiceError]) -> None:
    with pytest.raises(ServiceError) as caught, raft_errors():
        raise error
    assert type(caught.value) is expected
    assert caught.value.message == str(error)
    if isinstance(caught.value, NotLeader):
        assert caught.value.metadata == {"leader_id": "node_2", "leader_address": "127.0.0.1:15072"}


def test_other_errors_pass() -> None:
    with pytest.raises(ZeroDivisionError), raft_errors():
        raise ZeroDivisionError
