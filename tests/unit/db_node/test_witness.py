"""The queue's channel may deliver Settle twice, and to any node."""

import asyncio

import pytest

from db_node.witness import DatabaseWitness
from tests.unit.db_node.primary import Context, Primary
from utils.pb.witness_pb2 import SettleRequest
from utils.rpc.errors import FailedPrecondition, NotLeader


async def test_a_resent_identity_is_stored_once_and_another_is_refused() -> None:
    primary = Primary()
    witness, request = DatabaseWitness(primary.consensus, primary.db, dict), SettleRequest(identity="first")
    await asyncio.gather(witness.Settle(request, Context()), witness.Settle(request, Context()))
    assert len(primary.consensus.commands) == 1
    with pytest.raises(FailedPrecondition, match="changed meanwhile"):
        await witness.Settle(SettleRequest(identity="other"), Context())


async def test_a_replica_that_lags_redirects_and_does_not_refuse() -> None:
    replica = Primary()
    replica.consensus.lose_leadership()
    witness = DatabaseWitness(replica.consensus, replica.db, dict)
    with pytest.raises(NotLeader):
        await witness.Settle(SettleRequest(identity="second", replaces="first"), Context())
