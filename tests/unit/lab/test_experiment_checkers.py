"""Shows that the two checkers of tests/browser/lab/test_experiments.py accept a true run, and refuse a doctored one."""

from typing import Any

import pytest

from tests.support.lab.invariants import Event, Node, check_frames
from tests.support.lab.logs import ROLE, Logs
from tests.support.lab.sentences import check_sentences

ONE, TWO, THREE = "order_queue_1", "order_queue_2", "order_queue_3"
GRANT = {"kind": "sent", "message": "RequestVoteResponse", "peer": ONE, "fields": {"term": 2, "granted": True}}
ELECTION = {"term": 2, "votes": {ONE: "granted", TWO: "granted"}, "isWon": True}
FOLLOWER = {"role": "follower", "term": 1, "voted_for": "", "elections": [], "terms": [[1, 1]]}
# Node 1 has won term 2 with node 2's vote, and has committed entry 6. Node 3 has heard nothing since term 1.
TERM_2 = {"term": 2, "voted_for": ONE, "terms": [[1, 1], [6, 2]], "last_index": 6}
NODES: dict[str, dict[str, Any]] = {
    THREE: FOLLOWER | {"last_index": 5, "commit_index": 5},
    TWO: FOLLOWER | TERM_2 | {"commit_index": 5},
    ONE: FOLLOWER | TERM_2 | {"role": "leader", "commit_index": 6, "elections": [ELECTION]},
}


def frames() -> list[tuple[Event, dict[str, Node]]]:
    return [(GRANT | {"node": TWO}, {}), *(frame(name) for name in NODES)]


def frame(name: str, **changes: object) -> tuple[Event, dict[str, Node]]:
    return {"kind": "state", "node": name}, {name: NODES[name] | changes}


def test_a_true_recording_passes() -> None:
    check_frames(frames())


@pytest.mark.parametrize(
    ("name", "changes", "violation"),
    [
        (TWO, {"role": "leader"}, "election safety"),
        (TWO, {"voted_for": THREE}, "votes twice"),
        (TWO, {"term": 1, "voted_for": ""}, "decreases"),
        (THREE, {"terms": [[1, 1], [5, 2]], "last_index": 6, "commit_index": 4}, "log matching"),
        (THREE, {"role": "leader", "term": 3}, "leader completeness"),
        (ONE, {"last_index": 7, "commit_index": 7}, "not on a majority"),
        (THREE, {"last_index": 6, "commit_index": 6}, "committed entry 6 changes"),
        (THREE, {"commit_index": 6}, "lacks"),
        (TWO, {"last_index": 7}, "is behind"),
        (ONE, {"elections": [ELECTION | {"votes": dict.fromkeys(NODES, "granted")}]}, "never cast"),
        (ONE, {"elections": [ELECTION | {"votes": {ONE: "granted", TWO: "late"}}]}, "without a majority"),
    ],
)
def test_a_doctored_frame_fails(name: str, changes: dict[str, object], violation: str) -> None:
    with pytest.raises(AssertionError, match=violation):
        check_frames([*frames(), frame(name, **changes)])


LOGS = Logs(
    {
        ONE: [
            {"event": ROLE, "role": "leader", "term": 2, "at_ms": 1_100},
            {"event": "order registered", "order_id": "a", "state": "pending", "at_ms": 1_200},
        ],
        TWO: [{"event": ROLE, "role": "follower", "term": 2, "at_ms": 1_050}],
        THREE: [{"event": ROLE, "role": "follower", "term": 2, "at_ms": 9_000}],
        "orchestrator": [
            *({"event": "request received", "order_id": "a", "at_ms": at_ms} for at_ms in (1_000, 1_010)),
            {"event": "response sent", "route": "/v2/checkout", "status": 200, "duration_ms": 4_180, "at_ms": 1_300},
        ],
    },
    began_ms=1_000,
    order_id="a",
)
VOTES = "{} has its own vote and that of {}. With {} of 3 votes, it is the leader of term 2."
RESPONSE = (
    "The customer has repeated the request, and {} accepts the order. This request waits for {} s, and gets status {}."
)


def test_true_sentences_pass() -> None:
    check_sentences([VOTES.format(ONE, TWO, 2), RESPONSE.format(ONE, 4.2, 200)], LOGS)


@pytest.mark.parametrize(
    "sentence",
    [
        VOTES.format(TWO, ONE, 2),
        VOTES.format(ONE, f"{TWO} and {THREE}", 3),
        RESPONSE.format(ONE, 4.2, 503),
        RESPONSE.format(ONE, 0.1, 200),
        f"{ONE} is killed while it leads term 2.",
    ],
)
def test_a_false_sentence_fails(sentence: str) -> None:
    with pytest.raises(AssertionError, match="the logs do not confirm"):
        check_sentences([sentence], LOGS)


def test_a_sentence_without_a_check_fails() -> None:
    with pytest.raises(AssertionError, match="there is no check"):
        check_sentences(["The participants refuse the old term."], LOGS)
