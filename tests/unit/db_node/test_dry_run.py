"""A command that meets a bug, or that would store what cannot be read back, stays out of the database's log."""

import msgspec
import pytest

from db_node import database_machine
from db_node.keyspace import Keyspace
from db_node.values import StoredValue
from tests.support.db_node.primary import Primary
from tests.support.db_node.words import Database
from tests.support.two_phase_commit.builders import attempt, commit, transaction
from utils.observe import bugs
from utils.rpc.errors import Internal
from utils.two_phase_commit.messages import Vote, VoteKind
from utils.two_phase_commit.watermark import Watermark


async def test_a_commit_without_a_code_fails_with_the_name_of_the_field(monkeypatch: pytest.MonkeyPatch) -> None:
    primary = Primary()
    primary.db.prepare(attempt())
    before = primary.db.snapshot()
    monkeypatch.setattr(Keyspace, "commit", lambda *_: None)
    with pytest.raises(Internal, match=r"records\[...\].confirmation_code must be `str`, got `None`"):
        await primary.participant.decide([commit(attempt())])
    assert (primary.consensus.commands, primary.db.snapshot()) == ([], before)
    assert f"for order {attempt().order_id}" in bugs.problems()[0]


@pytest.mark.parametrize(
    "bug",
    [lambda keyspace, *_: keyspace.stored["missing"], lambda keyspace, *_: keyspace._write("stock:Book A", 0.5)],
    ids=["exception", "wrong type"],
)
async def test_a_bug_behind_a_write_fails_only_that_write(bug: object, monkeypatch: pytest.MonkeyPatch) -> None:
    primary = Primary()
    before = primary.db.snapshot()
    monkeypatch.setattr(Keyspace, "decrement", bug)
    with pytest.raises(Internal):
        await primary.decrement("Book A", 1)
    assert (primary.consensus.commands, primary.db.snapshot()) == ([], before)
    assert await primary.write("stock:Book A", 3) == 2


def test_every_part_of_a_snapshot_is_read_back(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(database_machine, "_PART_KEYS", 1)
    database = Database()
    database.check_snapshot(database.snapshot())
    database.keyspace.stored["last"] = StoredValue(0.5, 1)
    with pytest.raises(msgspec.ValidationError):
        database.check_snapshot(database.snapshot())


async def test_the_copies_of_a_commit_that_meets_a_bug_count_as_sold(monkeypatch: pytest.MonkeyPatch) -> None:
    primary = Primary()

    async def vote_for(copies: int, order: int) -> Vote:
        (vote,) = await primary.participant.prepare(
            [transaction(attempt(order=order), ("Book B", copies))], Watermark()
        )
        return vote

    for order in (1, 2):
        assert (await vote_for(1, order)).kind is VoteKind.COMMIT
    monkeypatch.setattr(Keyspace, "commit", lambda *_: None)
    with pytest.raises(Internal):
        await primary.participant.decide([commit(attempt(order=1))])
    assert (await vote_for(1, order=3)).kind is VoteKind.BUSY, "the undecided order may release its copy"
    (reason,) = (await vote_for(2, order=4)).reasons
    assert reason.message == "Only 1 of 2 copies of “Book B” are left."
