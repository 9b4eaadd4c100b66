"""Mutants that only a slow link or a slow CPU reveals. See tests/faults/simulation/mutation.py."""

import math

import pytest

from tests.faults.simulation.mutation import mutant
from utils.raft.core.progress import Progress
from utils.rpc.stream import Stream
from utils.runtime.delays import Delay, ProcessDelay

_SLOW = "tests/faults/system/test_slow_conditions.py::test_"


@mutant(killer=f"{_SLOW}a_snapshot_crosses_a_slow_link")
def repeats_a_chunk_at_each_heartbeat(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a leader keeps repeating the one chunk that is on its way, so its copies fill the link."""
    begin_chunks = Progress.begin_chunks
    send_probe = Progress.send_probe

    def begin_single_chunks(self: Progress, index: int, size_bytes: int, chunk_bytes: int, _in_flight: int) -> None:
        begin_chunks(self, index, size_bytes, chunk_bytes, 1)

    def send_probe_and_repeat(self: Progress) -> int:
        self.repeat_chunk()
        return send_probe(self)

    patch.setattr(Progress, "begin_chunks", begin_single_chunks)
    patch.setattr(Progress, "send_probe", send_probe_and_repeat)


@mutant(killer=f"{_SLOW}an_import_crosses_a_slow_link")
def sends_a_large_entry_whole(patch: pytest.MonkeyPatch) -> None:
    """Mutant: heartbeats wait behind an import's batch, so its leader is deposed before it commits."""
    patch.setattr("utils.raft.io.transport.needs_fragments", lambda *_: False)


@mutant(killer=f"{_SLOW}large_pages_cross_a_slow_link")
def times_out_while_fragments_arrive(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a reader asks for the same large page for ever."""
    never = property(lambda _: -math.inf, lambda *_: None)
    patch.setattr(Stream, "_fragment_arrived_at", never, raising=False)


@mutant(killer=f"{_SLOW}a_starved_shop_sells_and_regains_its_speed")
def timeouts_never_grow(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a starved shop spends its time on elections and handshakes, and sells nothing."""
    patch.setattr(Delay, "add", lambda *_: None)


@mutant(killer=f"{_SLOW}a_starved_shop_sells_and_regains_its_speed")
def timeouts_never_shrink(patch: pytest.MonkeyPatch) -> None:
    """Mutant: failovers stay slow after the CPU has returned."""
    add = Delay.add
    patch.setattr(Delay, "add", lambda delay, delay_s: add(delay, max(delay_s, delay._average_s)))


@mutant(killer=f"{_SLOW}five_starved_executors_keep_a_leader_under_bully")
def pings_as_often_when_starved(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the followers' pings use up a starved leader's CPU time, so they keep deposing it."""
    patch.setattr(ProcessDelay, "slowdown", 1)
