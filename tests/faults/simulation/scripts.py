"""The scripted runs of the exercises. A script is the same with and without a mutant, and tells what it finds."""

import asyncio
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import NamedTuple

import msgspec
import pytest

from tests.faults.simulation.mutation import Mutant
from tests.faults.simulation.scripted_cluster import NODES, ScriptedCluster
from utils.observe import recording
from utils.raft.core.ready import RaftRole
from utils.raft.errors import RaftError

ONE, TWO, THREE = NODES
_SALE = b"\x02" + msgspec.msgpack.encode({"type": "Sale"})


def _is_candidate(cluster: ScriptedCluster, name: str) -> bool:
    return cluster.cores[name].role is RaftRole.CANDIDATE


def _lost_vote(cluster: ScriptedCluster) -> None:
    cores, tell = cluster.cores, cluster.handout.tell
    for name in (ONE, THREE):
        cluster.time_out(name)
        cluster.deliver(name, TWO, until=partial(_is_candidate, cluster, name))
    cluster.lose(lambda message: TWO not in (message.sender, message.recipient))
    assert cores[ONE].current_term == cores[THREE].current_term == 1, "there are no two candidates in term 1"
    tell(f"{ONE} and {THREE} cannot reach each other. Both become candidates in term 1, and ask {TWO} for its vote.")
    cluster.deliver(ONE, TWO, until=lambda: cluster.leads(ONE))
    cluster.lose(lambda message: message.sender == ONE)
    assert (cluster.leads(ONE), cores[TWO].voted_for) == (True, ONE), f"{TWO} does not elect {ONE}"
    tell(f"{TWO} votes for {ONE}, which leads term 1. Its AppendEntries are lost. The request of {THREE} is delayed.")
    cluster.cut_power(TWO)
    tell(f"{TWO} loses power.")
    cluster.start(TWO)
    tell(f"{TWO} restarts. Its disk says: term {cores[TWO].current_term}, voted_for {cores[TWO].voted_for or 'none'}.")
    cluster.deliver(THREE, TWO, until=lambda: cluster.leads(THREE))
    response = "grants" if cores[TWO].voted_for == THREE else "refuses"
    tell(f"The request of {THREE} arrives, and {TWO} {response} its vote. {THREE} is a {cores[THREE].role.value}.")


def _old_entry(cluster: ScriptedCluster) -> None:
    """Figure 8 of the paper, with three nodes."""
    cores, tell = cluster.cores, cluster.handout.tell
    _elect(cluster, ONE, term=1)
    cluster.deliver(*NODES)
    cluster.propose(ONE, _SALE)
    cluster.cut_power(ONE)
    tell(f"{ONE} leads term 1. It appends a sale as entry 2, and loses power before any follower has it.")
    _elect(cluster, THREE, term=2)
    cluster.cut_power(THREE)
    tell(f"{TWO} elects {THREE} in term 2. {THREE} appends its own entry 2, and loses power too.")
    cluster.start(ONE)
    _elect(cluster, ONE, term=3)
    tell(f"{ONE} restarts, and {TWO} elects it in term 3. It appends entry 3.")
    cluster.deliver(ONE, TWO, until=lambda: cores[TWO].last_index == 2)
    cluster.lose(lambda message: message.sender == ONE)
    replication = cores[ONE].replication
    assert replication is not None, f"{ONE} does not lead"
    cluster.deliver(ONE, TWO, until=lambda: replication.match_index(TWO) == 2)
    cluster.lose()
    assert cores[TWO].latest_terms(3) == [1, 1], f"{TWO} does not get exactly the sale"
    verdict = "commits it" if cores[ONE].commit_index >= 2 else "does not commit it"
    tell(f"{TWO} gets entry 2, but entry 3 is lost. The sale of term 1 is now on a majority. {ONE} {verdict}.")
    cluster.cut_power(ONE)
    cluster.start(THREE)
    _elect(cluster, THREE, term=4)
    tell(f"{ONE} loses power, and {THREE} restarts. Its log ends with a later term, so {TWO} elects it in term 4.")
    cluster.deliver(TWO, THREE)
    cluster.heartbeat(THREE)
    cluster.deliver(TWO, THREE)
    assert (cores[TWO].latest_terms(3), cores[TWO].commit_index) == ([1, 2, 4], 3), "the sale is not replaced"
    tell(f"{THREE} replaces the sale on {TWO} with its own entry 2, and commits its log.")


def _elect(cluster: ScriptedCluster, name: str, *, term: int) -> None:
    # A node that has missed a term learns of it from its first pre-vote, and needs a second one.
    for _ in range(2):
        if not cluster.leads(name):
            cluster.time_out(name)
            cluster.deliver(*cluster.cores, until=lambda: cluster.leads(name))
    found = (cluster.leads(name), cluster.cores[name].current_term, cluster.cores[TWO].voted_for)
    assert found == (True, term, name), f"{TWO} does not elect {name} in term {term}"


class Script(NamedTuple):
    play: Callable[[ScriptedCluster], None]
    title: str
    theory: str


SCRIPTS = {
    "lost-vote": Script(
        _lost_vote,
        "A voter loses power",
        "Any two majorities share a node. That rules out a second leader only if the node remembers its vote.",
    ),
    "old-entry": Script(
        _old_entry,
        "An entry of an earlier term",
        "Voters compare the terms of their last entries. So a majority protects only an entry of the leader's own "
        "term, and the entries before it.",
    ),
}


def run_script(name: str, mutant: Mutant | None, path: Path | None) -> bool:
    """Prints the run, and saves it if there is a path. Returns False if the mutant leads away from the script."""
    script, cluster = SCRIPTS[name], ScriptedCluster()
    handout = cluster.handout

    # The recorder reads the event loop's clock.
    async def play() -> None:
        for node in NODES:
            cluster.start(node)
        handout.tell("Three nodes start with empty logs.")
        script.play(cluster)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(recording, "_recorder", cluster)
        if mutant is not None:
            mutant.apply(patch)
        try:
            asyncio.run(play())
        except (AssertionError, RaftError) as error:
            print(f"The run leaves the script after step {len(handout.steps)}: {error}")
            return False
    broken = " ".join(f"{guarantee} is broken: {what}." for guarantee, what in cluster.violations.items())
    handout.tell(broken or "Election Safety and State Machine Safety hold in this run.")
    for number, step in enumerate(handout.steps, start=1):
        print(f"{number:3}. {step.text}")
    if path is not None:
        rules = f"Each node {mutant.name.replace('_', ' ')}." if mutant else "All rules are in force."
        handout.save(path, {"node": NODES}, script.title, rules, script.theory)
    return True
