"""What a clock that ran 400 days ahead leaves in the accounts, what the owner is told, and the remedy."""

import asyncio
import time
from datetime import UTC, datetime
from pathlib import Path
from unittest import mock

import pytest

from bookstore.cli.warnings import CHECKS
from bookstore.operation import advice
from bookstore.shop.checks import health
from bookstore.shop.extensions.order_queue import commands, log_format
from bookstore.shop.extensions.order_queue.fulfilment import fulfilment_servicer
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.rules.billing.bookings import Payment
from bookstore.shop.rules.record.entries import Entry
from order_queue.backup.archive_servicer import ArchiveServicer
from tests.support.bookstore.local_queue import LocalQueue
from tests.support.order_queue import words
from tests.unit.shop.order_output import DAY_MS, TERMS, ledger
from utils.pb.archive_pb2 import CheckArchiveResponse

NOW_MS = int(datetime(2026, 3, 17, 12, tzinfo=UTC).timestamp() * 1_000)
AHEAD_MS = NOW_MS + 400 * DAY_MS


@pytest.fixture
def queue(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> LocalQueue:
    monkeypatch.setattr("bookstore.operation.dates.time", mock.Mock(wraps=time, time=lambda: NOW_MS / 1_000))
    monkeypatch.setattr(fulfilment_servicer, "now_ms", lambda: NOW_MS)
    return LocalQueue(tmp_path)


def invoice(queue: LocalQueue, at_ms: int) -> Entry:
    number = queue.order(terms=TERMS)
    queue.commit(words.on_bill(queue.record(number).order_id, Payment("all", 2_790), at_ms, "ada"))
    return queue.record(number).entries[-1]


def warnings(queue: LocalQueue) -> list[str]:
    """Returns what `status`, `audit` and Today show."""
    with (
        mock.patch.object(advice, "ClusterChannel", return_value=queue.harness),
        mock.patch.object(advice, "_about_cluster", return_value=[]),
        mock.patch.object(advice, "_about_links", return_value=[]),
        mock.patch.object(advice, "_about_witnesses", return_value=[]),
    ):
        advising = advice.advise({"order_queue": ["127.0.0.1:1"]}, about_queue=CHECKS.about_queue)
        return [it.text for it in asyncio.run(advising)]


def test_a_small_skew_and_a_period_that_has_ended_are_left_alone(queue: LocalQueue) -> None:
    queue.is_upgraded = False
    invoice(queue, NOW_MS + 60_000)
    queue.harness.commit(commands.ClosePeriod(NOW_MS - DAY_MS))
    assert warnings(queue) == []
    assert ledger(queue, "reopen") == "No future day is closed.\n"
    assert queue.harness.machine.snapshot()[0] == 14, "the previous release can still read it"


def test_reopening_gives_new_invoices_the_right_date_and_changes_no_issued_one(queue: LocalQueue) -> None:
    issued = [invoice(queue, AHEAD_MS)]
    with mock.patch.object(fulfilment_servicer, "now_ms", return_value=AHEAD_MS):
        ledger(queue, "totals", "--from", "2027-04-21", "--to", "2027-04-21")
    issued.append(invoice(queue, NOW_MS))
    closed, entries = warnings(queue)
    assert "closed until 2027-04-2" in closed
    assert "`bookstore ledger reopen`" in closed
    assert "future: 4, up to 2027-04-21 12:00 UTC, with the documents INV-000001, INV-000002." in entries

    assert "today's date" in ledger(queue, "reopen")
    # The past stays closed, also to a leader whose clock is behind.
    later = [invoice(queue, NOW_MS - DAY_MS), invoice(queue, NOW_MS + 1)]
    assert [(it.document, it.at_ms) for it in later] == [("INV-000003", NOW_MS), ("INV-000004", NOW_MS + 1)]
    assert [record.entries[-1] for record in queue.harness.records.values()] == issued + later
    assert warnings(queue) == [entries]


def test_a_reopening_closes_nothing_and_is_no_command_for_an_earlier_version() -> None:
    machine = ShopMachine()
    for index, command in enumerate((commands.ClosePeriod(5), commands.ReopenPeriod(9)), 1):
        machine.apply(index, log_format.encode(command))
    assert (machine.ledger.closed_before_ms, machine.snapshot()[0]) == (5, 15)


def test_many_entries_are_counted_from_one_page(queue: LocalQueue, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fulfilment_servicer, "_LISTED_MAX", 6)
    for _ in range(7):
        invoice(queue, AHEAD_MS)
    (text,) = warnings(queue)
    assert "at least 12," in text
    assert "INV-000005 and others." in text


def test_a_last_backup_from_the_future_is_reported_and_does_not_count(queue: LocalQueue) -> None:
    status = CheckArchiveResponse(last_backup_ms=AHEAD_MS)
    with mock.patch.object(ArchiveServicer, "CheckArchive", return_value=status):
        (text,) = warnings(queue)
    assert health.last_backup(mock.Mock(run=lambda *_, **__: status)) == (0, "")
    assert text.startswith("The last backup is dated 2027-04-21 12:00 UTC")
