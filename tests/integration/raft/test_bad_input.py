"""A real node rejects invalid messages on its Raft port with a reason, and its state does not change."""

from collections.abc import AsyncIterator, Mapping
from hashlib import sha256
from pathlib import Path
from typing import Any

import grpc
import pytest

from tests.integration.raft.target import Target, running_target
from tests.support.raft_cluster import WAIT_S_MAX
from tests.support.waiting import eventually_async
from utils.pb import raft_pb2 as pb
from utils.raft.core.ready import RaftRole

_TERM = 3
_LEADS_IN = 4
_HUGE = 2**63
# The value that arrives when a sender writes -1 into an unsigned 64-bit field.
_NEGATIVE = 2**64 - 1


@pytest.fixture
async def target(tmp_path: Path) -> AsyncIterator[Target]:
    """The node under test as a follower of node_2 in term 3, with two entries on its disk."""
    async with running_target(tmp_path) as started:
        await started.deliver(batch(append(0, 0, entry(1, 2), entry(2, 3, data=b"the second"))))
        await has_entries(started, 2)
        await eventually_async(
            lambda: any(b"the second" in data for data in files_of(started).values()),
            "both entries are on the disk",
            WAIT_S_MAX,
        )
        yield started


@pytest.fixture
async def leader(target: Target) -> AsyncIterator[Target]:
    """Makes the node under test the leader of term 4, using node_2's vote.

    Afterwards node_2 has the first two log entries, but lacks the new leader's no-op entry.
    """
    await target.deliver(batch(message(timeout_now_request={"term": _TERM})))
    await target.until(lambda status: status.role is RaftRole.CANDIDATE)
    await target.deliver(batch(message(request_vote_response={"term": _LEADS_IN, "granted": True})))
    await target.until(lambda status: status.role is RaftRole.LEADER)
    await target.deliver(batch(ack(2)))
    # Wait until the leader has recorded the expected match_index for each node.
    await target.until(lambda _: [member.match_index for member in target.node.members] == [3, 2, 0])
    yield target
    # Depose the node before it stops. Otherwise it would try to transfer leadership, and no peer is running.
    await target.deliver(batch(append(0, 0, term=9)))
    await target.until(lambda status: status.role is RaftRole.FOLLOWER)


def files_of(target: Target) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in (target.directory / "raft").iterdir()}


def state_of(target: Target) -> object:
    """Returns the node's state. Files are hashed, because pytest would diff their content line by line."""
    digests = {name: sha256(content).hexdigest() for name, content in files_of(target).items()}
    return target.node.status, target.node.members, digests


async def has_entries(target: Target, count: int) -> None:
    await target.until(lambda status: status.last_log_index >= count)


async def refusal(target: Target, *batches: bytes) -> tuple[grpc.StatusCode, str]:
    """Delivers the batches, and returns the stream's status code and details."""
    try:
        await target.deliver(*batches)
    except grpc.aio.AioRpcError as error:
        return error.code(), error.details() or ""
    return grpc.StatusCode.OK, ""


async def expect_refusals(target: Target, refused: Mapping[str, tuple[bytes, str]]) -> None:
    """Asserts that each batch is rejected with its reason and leaves the node's state unchanged."""
    before = state_of(target)
    for what, (data, reason) in refused.items():
        code, why = await refusal(target, data)
        assert code is grpc.StatusCode.INVALID_ARGUMENT, what
        assert reason in why, what
        assert state_of(target) == before, what


def batch(*messages: pb.Message, cluster_id: str = "bookstore") -> bytes:
    return pb.MessageBatch(cluster_id=cluster_id, messages=messages).SerializeToString()


def message(sender: str = "node_2", recipient: str = "node_1", **body: Any) -> pb.Message:
    return pb.Message(sender=sender, recipient=recipient, **body)


def entry(index: int, term: int, kind: int = pb.Entry.KIND_COMMAND, data: bytes = b"x") -> pb.Entry:
    return pb.Entry(index=index, term=term, kind=kind, data=data)


def append(prev_index: int, prev_term: int, *entries: pb.Entry, sender: str = "node_2", **fields: int) -> pb.Message:
    request = pb.AppendEntriesRequest(
        prev_log_index=prev_index, prev_log_term=prev_term, entries=entries, **{"term": _TERM, **fields}
    )
    return message(sender, append_entries_request=request)


def ack(match_index: int, sender: str = "node_2", **fields: int) -> pb.Message:
    response = {"term": _LEADS_IN, "success": True, "match_index": match_index, **fields}
    return message(sender, append_entries_response=response)


def rejection(rejected_index: int, **fields: int) -> pb.Message:
    return message(append_entries_response={"term": _LEADS_IN, "rejected_index": rejected_index, **fields})


def installed(last_index: int, **fields: int) -> pb.Message:
    return message(install_snapshot_response={"term": _LEADS_IN, "last_included_index": last_index, **fields})


def chunk(**fields: Any) -> pb.Message:
    whole = {"term": _TERM, "last_included_index": 9, "last_included_term": 3, "data": b"state", "done": True}
    return message(install_snapshot_request=pb.InstallSnapshotRequest(**{**whole, **fields}))


def vote(term: int, last_index: int, last_term: int) -> pb.Message:
    request = pb.RequestVoteRequest(term=term, last_log_index=last_index, last_log_term=last_term)
    return message("node_3", request_vote_request=request)


GOOD = append(2, 3, entry(3, 3))
REFUSED = {
    "an unknown node": (batch(append(2, 3, sender="node_9")), "'node_9' is not a member"),
    "an empty sender": (batch(append(2, 3, sender="")), "'' is not a peer"),
    "itself": (batch(append(2, 3, sender="node_1")), "'node_1' is not a peer"),
    "a message for another node": (batch(message(recipient="node_2", timeout_now_request={"term": 3})), "'node_2'"),
    "another cluster": (batch(GOOD, cluster_id="other"), "cluster 'other'"),
    "no cluster": (batch(GOOD, cluster_id=""), "cluster ''"),
    "no body": (batch(message()), "no body"),
    "a term of 2^63": (batch(append(2, 3, term=_HUGE)), "term is 9223372036854775808"),
    "a negative term": (batch(append(2, 3, term=_NEGATIVE)), "term is 18446744073709551615"),
    "a term of 0": (batch(append(0, 0, term=0)), "term 0"),
    "an index of 2^63": (batch(append(_HUGE, 3)), "prev_log_index is"),
    "a negative index": (batch(append(_NEGATIVE, 3)), "prev_log_index is"),
    "a negative commit index": (batch(append(2, 3, leader_commit=_NEGATIVE)), "leader_commit is"),
    "a vote for a term of 2^63": (batch(vote(_HUGE, 2, 3)), "term is"),
    "a vote request whose last entry is too new": (batch(vote(4, 2, 4)), "which is above 3"),
    "an index without a term": (batch(append(2, 0)), "both must be 0, or neither"),
    "an earlier entry of a later term": (batch(append(2, 4)), "which is above 3"),
    "entries that do not follow prev_log_index": (batch(append(2, 3, entry(4, 3))), "entry 4 follows 2"),
    "entries with a gap": (batch(append(2, 3, entry(3, 3), entry(5, 3))), "entry 5 follows 3"),
    "entries with an index twice": (batch(append(2, 3, entry(3, 3), entry(3, 3))), "entry 3 follows 3"),
    "entries whose terms decrease": (batch(append(2, 3, entry(3, 2))), "of term 2, after 3"),
    "an entry of a later term": (batch(append(2, 3, entry(3, 4))), "of term 4, after 3 and in 3"),
    "an entry of no kind": (batch(append(2, 3, entry(3, 3, kind=0))), "0 is not a valid LogEntryKind"),
    "an entry of an unknown kind": (batch(append(2, 3, entry(3, 3, kind=99))), "99 is not a valid LogEntryKind"),
    "a configuration that cannot be read": (
        batch(append(2, 3, entry(3, 3, pb.Entry.KIND_CONFIGURATION, b"\xff"))),
        "configuration cannot be read",
    ),
    "an entry that is too large": (batch(append(2, 3, entry(3, 3, data=bytes(2**21 + 1)))), "2097153 bytes"),
    "a snapshot of no entries": (batch(chunk(last_included_index=0, last_included_term=0)), "covers no entries"),
    "a snapshot of a later term": (batch(chunk(last_included_term=4)), "which is above 3"),
    "a negative offset": (batch(chunk(offset=_NEGATIVE)), "offset is"),
    "a chunk that is too large": (batch(chunk(data=bytes(2**22 + 1))), "4194305 bytes"),
    "a good message before a bad one": (batch(GOOD, append(_HUGE, 3)), "prev_log_index is"),
    "invalid protobuf": (b"\xff\xff\xff", ""),
}


async def test_invalid_messages_are_refused_with_a_reason_and_change_nothing(target: Target) -> None:
    await expect_refusals(target, REFUSED)
    before = state_of(target)
    code, _ = await refusal(target, batch(GOOD) + bytes(17 * 2**20))
    assert code is grpc.StatusCode.RESOURCE_EXHAUSTED
    assert state_of(target) == before
    # The node still accepts a valid batch, even if an invalid batch follows on the same stream.
    code, _ = await refusal(target, batch(GOOD), batch(append(_HUGE, 3)))
    assert code is grpc.StatusCode.INVALID_ARGUMENT
    await has_entries(target, 3)


async def test_chunks_out_of_order_change_nothing(target: Target) -> None:
    """Out-of-order chunks may just be delayed, so they are not an error. A snapshot with gaps is never installed."""
    before = state_of(target)
    await target.deliver(batch(chunk(offset=5)))
    await target.deliver(batch(chunk(offset=0, data=b"st", done=False), chunk(offset=3, data=b"te")))
    await target.deliver(batch(chunk(offset=0, data=b"st", done=False), chunk(offset=0, data=b"ate")))
    await target.processed()
    assert state_of(target) == before
    await target.deliver(batch(chunk(offset=2, data=b"", done=False), GOOD))
    await has_entries(target, 3)


REFUSED_RESPONSES = {
    "a term of 2^63": (batch(ack(3, term=_HUGE)), "term is"),
    "a term of 0": (batch(ack(3, term=0)), "term 0"),
    "a match index of 2^63": (batch(ack(_HUGE)), "match_index is"),
    "a negative match index": (batch(ack(_NEGATIVE)), "match_index is"),
    "a negative rejected index": (batch(rejection(_NEGATIVE)), "rejected_index is"),
    "a conflict at 2^63": (batch(rejection(2, conflict_index=_HUGE)), "conflict_index is"),
    "a conflict with a later term": (batch(rejection(2, conflict_term=5)), "an entry of term 5 in term 4"),
    "a read of 2^63": (batch(ack(3, read_id=_HUGE)), "read_id is"),
    "a negative probe": (batch(ack(3, probe_id=_NEGATIVE)), "probe_id is"),
    "a snapshot in term 0": (batch(installed(3, term=0, done=True)), "term 0"),
    "a snapshot with a negative offset": (batch(installed(3, offset=_NEGATIVE)), "offset is"),
    "a vote in term 0": (batch(message(request_vote_response={"term": 0, "granted": True})), "term 0"),
    "a vote in a term of 2^63": (batch(message(request_vote_response={"term": _HUGE, "granted": True})), "term is"),
    "a pre-vote in term 0": (batch(message(pre_vote_response={"term": 0, "granted": True})), "term 0"),
}


# The leader must reject these invalid responses. Accepting them would make it commit the third entry, lower a
# follower's match index, or step down.
IGNORED_RESPONSES = {
    "an ack of unsent entries": ack(4),
    "an ack of an unknown read": ack(3, read_id=99),
    "an ack from an earlier term": ack(3, term=_TERM),
    "an ack from a non-member": ack(3, "node_9"),
    "an ack from a non-member in a later term": ack(3, "node_9", term=9),
    "a rejection beyond the log": rejection(9, conflict_index=9),
    "a rejection beyond the log, with a term": rejection(9, conflict_index=9, conflict_term=_LEADS_IN),
    "a rejection of acknowledged entries with an unknown probe id": rejection(1, conflict_index=1, probe_id=99),
    "an ack of a snapshot beyond the log": installed(9, done=True),
    "an ack of chunks that were never sent": installed(2, offset=2**40),
    "a vote after the election": message("node_3", request_vote_response={"term": _LEADS_IN, "granted": True}),
    "a pre-vote for a later term": message("node_3", pre_vote_response={"term": 5, "granted": True}),
}


async def test_invalid_or_unsolicited_responses_change_nothing(leader: Target) -> None:
    await expect_refusals(leader, REFUSED_RESPONSES)
    before = state_of(leader)
    for what, response in IGNORED_RESPONSES.items():
        await leader.deliver(batch(response))
        await leader.processed()
        assert state_of(leader) == before, what
    await leader.deliver(batch(ack(3)))
    await leader.until(lambda status: status.commit_index == 3)
