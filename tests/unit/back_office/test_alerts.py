"""The emails about Today's faults, with a clock that the test moves, and a mail server on loopback."""

import asyncio
import contextlib
import errno
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from bookstore.back_office.alerts import memory
from bookstore.back_office.alerts.memory import AlertMemory
from bookstore.back_office.alerts.watcher import AlertWatcher
from bookstore.back_office.database_store import DatabaseStore
from bookstore.shop import storage
from bookstore.shop.checks import health, providers
from bookstore.shop.checks.health import HealthProblem
from bookstore.shop.extensions.orchestrator.mail import smtp
from bookstore.shop.settings import preview_settings
from tests.support.back_office.local_office import LocalOffice, local_office
from tests.support.mail_server import MailFault, MailServer, ReceivedMail
from tests.support.wording import Containing
from utils.pb.archive_pb2 import CheckArchiveResponse
from utils.raft.errors import NotLeaderError
from utils.settings.schema import OnCollection, ShopSettings, Stripe

OWNER = "ada@books.example"
LIVE = ShopSettings(name="Ada's Books", email=OWNER, on_collection=OnCollection())
BEGAN, ENDED = "Your shop has a fault", "The fault in your shop has ended"
QUEUE_DOWN = HealthProblem("node", "The order storage is down. Customers cannot order.", hides_others=True)
NO_BACKUP = HealthProblem("backup", "The shop has no backup yet.")
REAL_CHECKS = health.problems


class Shop:
    """A live shop whose checks find `problems`, and the instances of its back office."""

    def __init__(self, office: LocalOffice, mail: MailServer) -> None:
        self.office, self.mail = office, mail
        self.problems: list[HealthProblem] = []
        self.now_s = 0.0
        self.watchers = [self.new_watcher()]

    def new_watcher(self, directory: Path | None = None) -> AlertWatcher:
        config = replace(self.office.config, smtp_url=self.mail.url)
        shared = DatabaseStore(self.office.shop, config.order_id_key) if config.state == "database" else None
        return AlertWatcher(
            config, self.office.shop, AlertMemory(directory or config.directory, shared), lambda: self.now_s
        )

    def store(self, settings: ShopSettings) -> None:
        connection = self.office.shop
        connection.run(connection.database.transact, preview_settings(connection, settings).operations, timeout_s=10)

    def run(self, minutes: int, *problems: HealthProblem) -> list[ReceivedMail]:
        """Checks once a minute, and returns the emails that have arrived meanwhile."""
        self.problems = list(problems)
        before = len(self.mail.messages)
        for _ in range(minutes):
            self.now_s += 60
            for watcher in self.watchers:
                watcher.check()
        return self.mail.messages[before:]

    def subjects(self, minutes: int, *problems: HealthProblem) -> list[str]:
        return [mail.subject for mail in self.run(minutes, *problems)]

    def database_outage(self) -> contextlib.AbstractContextManager[object]:
        error = NotLeaderError(None, None)
        return mock.patch.object(self.office.database.consensus, "_require_leader", side_effect=error)


@pytest.fixture
def shop(tmp_path: Path, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[Shop]:
    with local_office(tmp_path, state=getattr(request, "param", "file")) as office, MailServer() as mail:
        shop = Shop(office, mail)
        shop.store(LIVE)
        monkeypatch.setattr(health, "problems", lambda *_, **__: shop.problems)
        yield shop


def words(mail: ReceivedMail) -> str:
    return " ".join(mail.text.split())


def test_a_fault_that_lasts_15_minutes_causes_one_email_and_its_end_another(shop: Shop) -> None:
    assert shop.run(15, QUEUE_DOWN) == []
    (began,) = shop.run(1, QUEUE_DOWN)
    assert (began.recipients, began.subject) == ((OWNER,), BEGAN)
    assert QUEUE_DOWN.text in words(began)
    assert "http://localhost:8083/office/" in words(began)
    assert shop.run(60, QUEUE_DOWN) + shop.run(4) == []
    (ended,) = shop.run(1)
    assert ended.subject == ENDED
    assert words(ended) == Containing("has ended", "The order storage is down.")
    assert shop.run(30) == []
    assert shop.subjects(16, QUEUE_DOWN) == [BEGAN]


def test_the_email_has_the_fault_that_today_shows(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    status = CheckArchiveResponse(backup_problem="The backup folder /backups is full, so no backup can be written.")
    monkeypatch.setattr(health, "problems", REAL_CHECKS)
    shop.office.shop.archive.CheckArchive = mock.AsyncMock(return_value=status)
    shop.office.log_in()
    assert status.backup_problem in shop.office.get("/office/").text
    (mail,) = shop.run(16)
    assert status.backup_problem in words(mail)


def test_late_email_about_an_order_is_a_fault(shop: Shop) -> None:
    shop.office.queue.order(notify=True, accepted_at_ms=1)
    (mail,) = shop.run(16)
    assert "Email about orders has waited for more than 15 minutes" in words(mail)


def test_short_faults_cause_no_email(shop: Shop) -> None:
    for _ in range(3):
        assert shop.run(14, QUEUE_DOWN) + shop.run(5) == []


def test_a_fault_that_comes_and_goes_is_one_fault(shop: Shop) -> None:
    subjects = []
    for _ in range(30):
        subjects += shop.subjects(1, QUEUE_DOWN) + shop.subjects(3)
    assert subjects + shop.subjects(5) == [BEGAN, ENDED]


def test_the_time_in_which_the_machine_slept_does_not_count(shop: Shop) -> None:
    shop.run(1, QUEUE_DOWN)
    shop.now_s += 86_400
    assert shop.run(2, QUEUE_DOWN) == []


@pytest.mark.parametrize(
    "statuses",
    [
        [{"unprotected": 1}, {"unprotected": 1_200}],
        [{"last_backup_ms": 1}, {"last_backup_ms": 9 * 86_400_000}],
        [{"backup_problem": "The last backup failed: no leader."}, {"backup_problem": "The backup folder is full."}],
    ],
)
def test_a_fault_whose_wording_changes_is_one_fault(shop: Shop, statuses: list[dict[str, Any]]) -> None:
    (first,), (second,) = (health.archive_problems(CheckArchiveResponse(**status)) for status in statuses)
    assert first.text != second.text
    assert shop.subjects(10, first) + shop.subjects(6, second) == [BEGAN]
    assert shop.run(30, first) == []


def test_the_faults_of_one_outage_share_their_emails(shop: Shop) -> None:
    later = HealthProblem("node", "Order 000-037 has been pending since 12:00.")
    shop.run(10, QUEUE_DOWN)
    (began,) = shop.run(40, QUEUE_DOWN, later)
    assert words(began) == Containing(QUEUE_DOWN.text, later.text)
    (ended,) = shop.run(3, later) + shop.run(30)
    assert words(ended) == Containing("storage is down", later.text)


def test_a_lasting_fault_does_not_hide_the_start_or_the_end_of_another(shop: Shop) -> None:
    shop.run(16, NO_BACKUP)
    assert shop.subjects(16, NO_BACKUP, QUEUE_DOWN) == [BEGAN]
    (mail,) = shop.run(30, NO_BACKUP)
    assert mail.subject == "A fault in your shop has ended, but another remains"
    assert words(mail) == Containing("wrong now", NO_BACKUP.text)
    assert words(mail) == Containing("What has ended", "storage is down")


def test_a_fault_that_cannot_be_checked_has_not_ended(shop: Shop) -> None:
    shop.run(16, NO_BACKUP)
    (outage,) = shop.run(30, QUEUE_DOWN)
    assert "backup" not in outage.text
    (recovery,) = shop.run(30, NO_BACKUP)
    assert "backup" not in recovery.text.partition("What has ended")[2]


def test_a_restart_neither_repeats_the_email_nor_forgets_the_end(shop: Shop) -> None:
    shop.run(16, QUEUE_DOWN)
    shop.watchers = [shop.new_watcher()]
    assert shop.run(30, QUEUE_DOWN) == []
    shop.watchers = [shop.new_watcher()]
    assert shop.subjects(30) == [ENDED]


@pytest.mark.parametrize("shop", ["file", "database"], indirect=True)
def test_the_owner_is_told_while_the_database_is_down_even_after_a_restart(shop: Shop) -> None:
    shop.run(1)
    with shop.database_outage():
        shop.watchers = [shop.new_watcher()]
        (mail,) = shop.run(30, QUEUE_DOWN)
    assert mail.recipients == (OWNER,)
    assert shop.subjects(30) == [ENDED]


def test_the_owner_is_told_after_the_database_has_lost_the_address(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    def lose_settings(rest: ShopSettings) -> None:
        monkeypatch.setattr(storage, "read_stored_settings", lambda _: storage.StoredSettings(rest, 0, ()))

    shop.run(1)
    lose_settings(ShopSettings())
    shop.watchers = [shop.new_watcher()]
    (stopped,) = shop.run(16, QUEUE_DOWN)
    # Accepting the loss marks the empty database as live.
    lose_settings(ShopSettings(stays_live=True))
    monkeypatch.setattr(health, "problems", REAL_CHECKS)
    (closed,) = shop.run(5)
    assert stopped.recipients == closed.recipients == (OWNER,)
    assert "has no payment method" in words(closed)


@pytest.mark.parametrize("shop", ["database"], indirect=True)
def test_instances_on_several_machines_send_each_email_once(shop: Shop, tmp_path: Path) -> None:
    for name in ("second", "moved"):
        (tmp_path / name).mkdir()
    shop.watchers.append(shop.new_watcher(tmp_path / "second"))
    assert shop.subjects(30, QUEUE_DOWN) == [BEGAN]
    shop.watchers[0] = shop.new_watcher(tmp_path / "moved")
    assert shop.subjects(30, QUEUE_DOWN) + shop.subjects(30) == [ENDED]


@pytest.mark.parametrize("shop", ["database"], indirect=True)
def test_an_instance_drops_the_email_that_another_sends_while_the_mail_server_delays_it(
    shop: Shop, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "second").mkdir()
    second = shop.new_watcher(tmp_path / "second")
    shop.watchers.append(second)
    assert shop.run(15, QUEUE_DOWN) == []
    accept_recipient = shop.mail.handle_RCPT
    overtaking = [second]

    async def accept_late(server: Any, session: Any, envelope: Any, address: str, options: Any) -> str:
        if overtaking:
            await asyncio.to_thread(overtaking.pop().check)
        return await accept_recipient(server, session, envelope, address, options)

    monkeypatch.setattr(shop.mail, "handle_RCPT", accept_late)
    assert shop.subjects(5, QUEUE_DOWN) == [BEGAN]


@pytest.mark.parametrize("shop", ["database"], indirect=True)
def test_very_many_faults_do_not_block_the_logins(shop: Shop) -> None:
    many = [HealthProblem("node", "Something is wrong " * 20, topic=str(number)) for number in range(200)]
    assert shop.subjects(20, *many) == [BEGAN]
    assert shop.office.store.new_link()


def test_a_full_disk_neither_prevents_nor_repeats_the_email(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(memory, "write_durably", mock.Mock(side_effect=OSError(errno.ENOSPC, "full")))
    assert shop.subjects(40, NO_BACKUP) + shop.subjects(10) == [BEGAN, ENDED]


def test_a_damaged_file_does_not_prevent_the_email(shop: Shop, tmp_path: Path) -> None:
    (tmp_path / memory.FILE_NAME).write_bytes(b'{"owner": \xff')
    shop.watchers = [shop.new_watcher()]
    assert shop.subjects(16, NO_BACKUP) == [BEGAN]


def test_a_failing_mail_server_is_tried_again_but_not_every_minute(shop: Shop) -> None:
    shop.mail.fail_randomly(1, faults=[MailFault.TEMPORARY])
    assert shop.run(75, NO_BACKUP) == []
    assert shop.mail.faults[MailFault.TEMPORARY] == 9
    shop.mail.fail_randomly(0)
    assert shop.subjects(10, NO_BACKUP) == [BEGAN]


def test_a_fault_that_ended_while_the_mail_server_was_down_is_still_reported(shop: Shop) -> None:
    shop.mail.stop()
    assert shop.run(20, QUEUE_DOWN) + shop.run(20) == []
    shop.mail.start()
    assert shop.subjects(30) == [ENDED]


def test_no_login_is_added_to_those_that_the_mail_server_refuses(shop: Shop) -> None:
    error = smtp.aiosmtplib.SMTPAuthenticationError(535, "5.7.8 no")
    refused = HealthProblem("email", smtp.ServerUnusableError(*smtp._explained(error)).problem)
    assert shop.run(30, refused) == []
    assert shop.subjects(5) == [ENDED]


def test_stripe_is_asked_once_an_hour(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.store(ShopSettings(email=OWNER, stripe=Stripe()))
    monkeypatch.setattr(health, "problems", REAL_CHECKS)
    monkeypatch.setattr(providers, "card_problems", asked := mock.AsyncMock(return_value=[]))
    shop.run(61)
    assert [call.args[1].fresh for call in asked.call_args_list] == [True, *[False] * 59, True]


def test_the_email_does_not_have_the_id_that_opens_an_order(shop: Shop) -> None:
    order_id = "f1059860" + "a" * 24
    stuck = HealthProblem("node", f"Order 000-037 ({order_id}) waits.")
    for mail in (*shop.run(16, stuck), *shop.run(5)):
        assert "Order 000-037 (f1059860) waits." in words(mail)
        assert order_id not in mail.html
    assert len(shop.mail.messages) == 2


def test_a_check_that_crashes_is_a_fault(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(health, "problems", mock.Mock(side_effect=KeyError("ann@example.org")))
    (mail,) = shop.run(16)
    assert "cannot be checked for faults" in words(mail)
    assert "ann@" not in mail.text


def test_a_shop_that_is_not_live_is_not_even_checked(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(health, "problems", checks := mock.Mock(return_value=[QUEUE_DOWN]))
    with local_office(tmp_path) as office, MailServer() as mail:
        shop = Shop(office, mail)
        shop.store(ShopSettings(email=OWNER))
        assert shop.run(30) == []
    checks.assert_not_called()
    assert not (tmp_path / memory.FILE_NAME).exists()
