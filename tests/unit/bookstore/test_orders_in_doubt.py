"""Participants list their orders in doubt, and those that cannot are named."""

import contextlib
from collections.abc import AsyncIterator
from pathlib import Path

from bookstore.launcher.ports import reserve_ports
from bookstore.operation.in_doubt import orders_in_doubt
from examples.loyalty import SCHEMA, Earned, Points
from tests.support.two_phase_commit.builders import attempt, commit, order_id, transaction
from utils.two_phase_commit.io.in_doubt import Age, Ages
from utils.two_phase_commit.io.journal import Journal, JournalledParticipant
from utils.two_phase_commit.io.process import ParticipantConfig, start_participant
from utils.two_phase_commit.participant import Record
from utils.two_phase_commit.watermark import Watermark


@contextlib.asynccontextmanager
async def loyalty(folder: Path) -> AsyncIterator[tuple[JournalledParticipant[Earned], str]]:
    """Runs the example of an added participant without any executor, and yields it with its address."""
    executors = (f"127.0.0.1:{reserve_ports(1)[0]}",)
    config = ParticipantConfig(node_id="loyalty", port=0, data_dir=str(folder), order_executor=executors)
    journal = Journal(folder / "loyalty.sqlite", SCHEMA)
    participant = JournalledParticipant(journal, Points(journal.database), Record[Earned], host="loyalty")
    server = config.server()
    async with contextlib.AsyncExitStack() as stack:
        await start_participant(participant, server, config, stack)
        yield participant, f"127.0.0.1:{server.port}"


async def test_an_added_participant_lists_its_undecided_votes_after_a_restart(tmp_path: Path) -> None:
    async with loyalty(tmp_path) as (participant, _):
        await participant.prepare(
            [transaction(attempt(order=1)), transaction(attempt(3, epoch=2, order=2))], Watermark()
        )
        await participant.decide([commit(attempt(order=1))])
    async with loyalty(tmp_path) as (_, address):
        report = await orders_in_doubt({"loyalty": [address]})
    (order,) = report.orders
    assert (order.order_id, order.participant, order.epoch, order.attempt) == (order_id(2), "loyalty", 2, 3)
    assert (order.holds["points"], order.is_age_lower_bound, report.unknown) == (25, True, {})


async def test_each_participant_that_cannot_list_its_orders_is_named() -> None:
    down = f"127.0.0.1:{reserve_ports(1)[0]}"
    report = await orders_in_doubt({"payment": [down], "quota": []})
    assert "did not respond" in report.unknown["payment"]
    assert "address" in report.unknown["quota"]


def test_an_age_is_a_lower_bound_unless_the_process_was_watching_when_it_voted() -> None:
    before_start, watched, during_pause = (attempt(order=order) for order in (1, 2, 3))
    ages = Ages()
    ages.observe([before_start], now=100)
    ages.observe([before_start, watched], now=101)
    ages.observe([before_start, watched, during_pause], now=160)
    assert ages.of(before_start, now=161) == Age(61, is_lower_bound=True)
    assert ages.of(watched, now=161) == Age(60, is_lower_bound=False)
    assert ages.of(during_pause, now=161) == Age(1, is_lower_bound=True)
    ages.reset()
    assert ages.of(watched, now=161) == Age(0, is_lower_bound=True)
