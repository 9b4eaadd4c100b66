"""The bookstore's own rules, in the form that the three assignments ask for."""

import msgspec

from utils.clocks.vector_clock import VectorClock
from utils.raft.core import election
from utils.raft.core.configuration import Configuration
from utils.raft.core.log import RaftLog
from utils.raft.core.messages import LogBase, LogEntry, LogEntryKind, RaftSnapshot, RequestVoteRequest
from utils.raft.core.ready import HardState
from utils.raft.core.replication import CoreLimits, Replication
from utils.two_phase_commit.messages import Attempt, Decision, VoteKind
from utils.two_phase_commit.participant import HoldResult, MemoryRecords, ParticipantCore, Record
from utils.two_phase_commit.watermark import Watermark


def tick(clock, process):
    return VectorClock(clock).tick(process).entries


def merge(own, received):
    return VectorClock(own).merge(VectorClock(received)).entries


def compare(x, y):
    x, y = VectorClock(x), VectorClock(y)
    if x.concurrent_with(y):
        return "concurrent"
    return "before" if x.happened_before(y) else "after" if y.happened_before(x) else "equal"


def grants_vote(voted_for, log, candidate, last_index, last_term):
    request = RequestVoteRequest(9, last_index, last_term)
    return election.grants_vote(HardState(9, voted_for), candidate, request, _log(log, ()))


def new_commit_index(term, log, stored, commit_index):
    match_indexes = {f"node_{number}": index for number, index in enumerate(stored)}
    replication = Replication("node_0", term, _log(log, match_indexes), CoreLimits(), 10)
    replication.match_index = match_indexes.get
    return max(commit_index, replication.committed_index())


def _log(terms, voters):
    entries = [LogEntry(index, term, LogEntryKind.NO_OP, b"") for index, term in enumerate(terms, start=1)]
    return RaftLog(RaftSnapshot(), LogBase(), entries, Configuration(dict.fromkeys(voters, "")))


class Participant:
    def __init__(self, disk, resource):
        self.disk, self.resource = disk, resource

    def prepare(self, attempt):
        return self._run(lambda core: core.prepare(Attempt("A", *attempt), 1, 1)).kind is VoteKind.COMMIT

    def commit(self, attempt):
        assert self._run(lambda core: core.decide(Decision(Attempt("A", *attempt), True, 1))).done

    def abort(self, attempt):
        self._run(lambda core: core.decide(Decision(Attempt("A", *attempt), False, 1)))

    def _run(self, handle):
        records = MemoryRecords(
            msgspec.json.decode(self.disk.get("records", "{}"), type=dict[str, Record[int]]), Watermark()
        )
        response = handle(ParticipantCore(_Manager(self.resource), records, host="participant"))
        self.disk["records"] = msgspec.json.encode(records.by_order_id)
        return response


class _Manager:
    def __init__(self, resource):
        self._resource = resource

    def hold(self, attempt, work):
        return HoldResult(VoteKind.COMMIT if self._resource.hold() else VoteKind.ABORT)

    def commit(self, attempt, work):
        self._resource.commit()
        return ""

    def release(self, attempt, work):
        self._resource.release()
