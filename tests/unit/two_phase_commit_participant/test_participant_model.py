"""Even with duplicate and late messages, a commit is final, and resources are never held twice or leaked."""

from hypothesis import given, strategies as st

from tests.support.two_phase_commit.builders import abort, attempt, commit
from tests.unit.two_phase_commit_participant.fake_resource_manager import BUSY, NO, YES, Node
from utils.two_phase_commit.messages import Attempt, Vote, VoteKind

attempts = st.builds(attempt, st.integers(1, 2), epoch=st.integers(1, 2), order=st.integers(1, 2))
messages = st.tuples(st.sampled_from(["prepare", "commit", "abort"]), attempts, st.sampled_from([YES, YES, NO, BUSY]))


@given(st.lists(messages, max_size=40))
def test_the_rules_hold_for_every_history(history: list[tuple[str, Attempt, object]]) -> None:
    node = Node()
    resource_manager = node.resource_manager
    votes: dict[Attempt, Vote] = {}
    aborted: set[Attempt] = set()
    for what, of, verdict in history:
        highest = record.attempt if (record := node.memory.get(of.order_id)) else None
        committed = resource_manager.committed.get(of.order_id)
        if what == "prepare":
            resource_manager.verdict = next(known for known in (YES, NO, BUSY) if known is verdict)
            vote = node.prepare(of, 10, "work")
            if vote.kind in (VoteKind.COMMIT, VoteKind.ABORT):
                assert votes.setdefault(of, vote) == vote, "the vote of an attempt changed"
                assert of not in aborted, "an aborted attempt voted"
                assert highest is None or of >= highest, "the highest attempt decreased"
            assert (vote.kind is VoteKind.ALREADY_COMMITTED) == (committed is not None)
        elif what == "commit":
            held = resource_manager.held.get(of.order_id)
            assert node.decide(commit(of)).done == (of in (held, committed))
        else:
            assert node.decide(abort(of)).done == (of != committed)
            aborted.update(
                attempt(number, epoch=epoch, order=int(of.order_id, 16))
                for epoch in (1, 2)
                for number in (1, 2)
                if (epoch, number) <= (of.epoch, of.number)
            )
            assert of.order_id not in resource_manager.held or resource_manager.held[of.order_id] > of
        assert resource_manager.committed.get(of.order_id) in (committed, of if what == "commit" else committed)
        assert resource_manager.held == {of.order_id: of for of in node.memory.in_doubt}
