"""The queue's channel may deliver Settle twice, and to any node."""

import asyncio

import pytest

from db_node.witness import DatabaseWitness
from tests.support.db_node.primary import Context, Primary
from utils.db_client.keys import IDENTITY_KEY
from utils.pb.witness_pb2 import GetMarksRequest, SettleRequest
from utils.rpc.errors import FailedPrecondition, NotLeader

FIRST, SECOND = '{"version": 1}', '{"version": 2}'


async def test_a_resent_identity_is_stored_once_and_another_is_refused() -> None:
    primary = Primary()
    witness, request = DatabaseWitness(primary.consensus, primary.db, dict), SettleRequest(identity=FIRST)
    await asyncio.gather(witness.Settle(request, Context()), witness.Settle(request, Context()))
    assert len(primary.consensus.commands) == 1
    with pytest.raises(FailedPrecondition, match="changed meanwhile"):
        await witness.Settle(SettleRequest(identity=SECOND), Context())


@pytest.mark.parametrize("stored", ["mine", '{"version": "new"}'])
async def test_an_unreadable_identity_counts_as_lost_and_can_be_replaced(stored: str) -> None:
    primary = Primary()
    primary.db.keyspace.write(IDENTITY_KEY, stored, None)
    witness = DatabaseWitness(primary.consensus, primary.db, dict)
    assert (await witness.GetMarks(GetMarksRequest(), Context())).identity == ""
    await witness.Settle(SettleRequest(identity=FIRST), Context())
    assert (await witness.GetMarks(GetMarksRequest(), Context())).identity == FIRST


async def test_a_replica_that_lags_redirects_and_does_not_refuse() -> None:
    replica = Primary()
    replica.consensus.lose_leadership()
    witness = DatabaseWitness(replica.consensus, replica.db, dict)
    with pytest.raises(NotLeader):
        await witness.Settle(SettleRequest(identity=SECOND, replaces=FIRST), Context())
