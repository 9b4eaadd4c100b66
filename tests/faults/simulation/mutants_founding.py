"""Mutants of the rules that keep two foundings of a cluster apart. See mutation.py."""

import pytest

from tests.faults.simulation.mutation import mutant
from utils.raft.core.core import RaftCore
from utils.raft.core.state import NodeState
from utils.raft.io import applier

_CORE = "tests/unit/raft/core/test_founding.py::test_"
_RETURNING_DISKS = "tests/unit/raft/scenarios/test_foundings.py::test_the_original_data_comes_back_in_any_order"


@mutant(killer=_RETURNING_DISKS)
def follows_another_founding(patch: pytest.MonkeyPatch) -> None:
    """Mutant: an empty cluster with a higher term overwrites each intact disk that returns."""
    patch.setattr(RaftCore, "is_from_another_founding", lambda *_: False)


@mutant(killer=f"{_CORE}a_restarted_node_takes_no_term_from_another_founding_and_gives_it_no_vote")
def forgets_that_its_founding_is_committed(patch: pytest.MonkeyPatch) -> None:
    """Mutant: after a restart, a node without a snapshot votes in another founding's elections."""
    patch.setattr(NodeState, "remember_founding", lambda _: None)


@mutant(killer=_RETURNING_DISKS)
def leaves_the_founding_out_of_snapshots(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node that installs a snapshot no longer belongs to its own cluster."""
    patch.setattr(applier, "founding_id_in", lambda _: 0)


@mutant(killer=f"{_CORE}a_later_leader_replaces_an_uncommitted_founding")
def insists_on_an_uncommitted_founding(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a first leader that crashes before it replicates its entry is shut out for ever."""
    patch.setattr(NodeState, "founding_id", property(lambda state: state.log.founding_id))
