"""A participant that was written against the released names, import paths and keyword arguments still works."""

from pathlib import Path

from utils.clocks.story import Story, StoryEvent, tell, unpack, unpack_clock

from examples.loyalty import SCHEMA, Earned, Points
from tests.support.two_phase_commit.builders import attempt, commit, compensation, order_id, transaction
from utils.clocks.vector_clock import VectorClock
from utils.two_phase_commit.io.journal import Journal, JournalledParticipant, StoredBusiness
from utils.two_phase_commit.messages import Compensated, Compensation, VoteKind
from utils.two_phase_commit.participant import Business, MemoryRecords, ParticipantCore, Record


class Loyalty(Points, StoredBusiness[Earned]):
    def compensate(self, compensation: Compensation) -> Compensated:
        story: Story = tell(story=(), host="loyalty", name="undone", heard=unpack_clock(compensation.clock))
        return Compensated(super().compensate(compensation).refund_code, story=story)


async def test_a_participant_with_the_released_names_votes_commits_and_compensates(tmp_path: Path) -> None:
    journal = Journal(path=tmp_path / "loyalty.sqlite", schema=SCHEMA)
    loyalty = Loyalty(journal.database)
    participant = JournalledParticipant(journal=journal, business=loyalty, record=Record[Earned], host="loyalty")
    try:
        (vote,) = await participant.prepare(transactions=[transaction(attempt())], finished_below=0)
        assert vote.kind is VoteKind.COMMIT
        await participant.decide(decisions=[commit(attempt())])
        assert await participant.ask(question=lambda: loyalty.balance("")) == 25
        assert await participant.story(order_id=order_id(1)) == ()
        (event,) = (await participant.compensate(compensation=compensation())).story
        assert unpack(event) == StoryEvent("loyalty", "undone", VectorClock({"loyalty": 1}))
    finally:
        await participant.close()

    business: Business[Earned] = loyalty
    core = ParticipantCore(business=business, records=MemoryRecords[Earned]({}, 0), host="loyalty")
    assert core.prepare(attempt=attempt(), position=1, work=Earned("ada", 1)).kind is VoteKind.COMMIT
