"""The queue's leader with real mailers and a simulated mail server, in virtual time."""

import asyncio
import dataclasses
from collections import Counter
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager, suppress
from typing import Any
from unittest import mock

import aiosmtplib
import psycopg
import pytest
from msgspec.structs import replace

from bookstore.shop.checks.providers import mail_problems
from bookstore.shop.extensions.orchestrator.mail import mailer, no_server
from bookstore.shop.extensions.orchestrator.mail.message import Composer, OutgoingMail
from bookstore.shop.extensions.orchestrator.mail.outbox import OutboxClient
from bookstore.shop.extensions.orchestrator.mail.smtp import COMMAND_TIMEOUT_S
from bookstore.shop.extensions.order_queue.mail.outbox_servicer import OutboxServicer
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.rules.record.mail import MailState
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.rules.record.withdrawal import Statement
from order_queue import queue_commands
from tests.support.mail.examples import SEALER, SHOP
from tests.support.order_queue import words
from tests.support.order_queue.harness import Context, Harness
from utils.api.smtp_url import parse_smtp_url
from utils.observe import bugs
from utils.pb import outbox_pb2 as pb
from utils.rpc.errors import Unreachable
from utils.settings.schema import ShopSettings

DAY_S = 86_400
OWNER = "owner"


def now() -> float:
    return asyncio.get_running_loop().time()


class Server:
    """Stands for every connection of aiosmtplib. Each recipient is OWNER, or the number of an order."""

    is_ehlo_or_helo_needed, server_auth_methods = False, ("plain", "login")

    def __init__(self) -> None:
        self.is_down, self.greeting_s, self.login_code = False, 0.1, 235
        self.refusals: dict[str, tuple[int, str]] = {}
        self.failed_logins: list[float] = []
        self.recipients: list[str] = []
        self.rcpt_s = self.accepting_s = 0.0
        self.contents = 0
        self.protocol = self
        self.transport = None

    async def connect(self) -> None:
        await asyncio.wait_for(asyncio.sleep(self.greeting_s), COMMAND_TIMEOUT_S)
        if self.is_down:
            raise ConnectionRefusedError

    async def auth_plain(self, _username: str, password: str) -> None:
        await asyncio.sleep(0.1)
        if (code := self.login_code if password == "right" else 535) != 235:
            self.failed_logins.append(now())
            raise aiosmtplib.SMTPAuthenticationError(code, "no")

    async def rcpt(self, recipient: str, **_: object) -> None:
        await asyncio.sleep(self.rcpt_s)
        if recipient in self.refusals:
            raise aiosmtplib.SMTPRecipientRefused(*self.refusals[recipient], recipient)
        self.recipients.append(recipient)

    async def mail(self, *_: object, **__: object) -> None: ...

    async def execute_command(self, _data: bytes, timeout: float) -> aiosmtplib.SMTPResponse:
        return aiosmtplib.SMTPResponse(354, "")

    def write(self, _content: bytes) -> None:
        self.contents += 1

    async def read_response(self, timeout: float) -> aiosmtplib.SMTPResponse:
        await asyncio.wait_for(asyncio.sleep(self.accepting_s), timeout)
        return aiosmtplib.SMTPResponse(250, "")

    def close(self) -> None: ...

    quit = mail


class Queue(Harness):
    """Is also the orchestrators' stub."""

    def __init__(self) -> None:
        super().__init__()
        self.change_leader()

    def change_leader(self) -> None:
        self.outbox = OutboxServicer(ShopReplica(*self.shared, archive=self.archive))

    async def PollMail(self, request: pb.PollMailRequest, timeout: float) -> pb.PollMailResponse:
        return await self.outbox.PollMail(request, Context(timeout))

    async def ReportMail(self, request: pb.ReportMailRequest, timeout: float) -> pb.ReportMailResponse:
        return await self.outbox.ReportMail(request, Context(timeout))

    async def ReportMailer(self, request: pb.ReportMailerRequest, timeout: float) -> pb.ReportMailerResponse:
        await asyncio.sleep(0.01)
        return await self.outbox.ReportMailer(request, Context(timeout))

    async def GetMailStatus(self, request: pb.GetMailStatusRequest, timeout: float) -> pb.GetMailStatusResponse:
        return await self.outbox.GetMailStatus(request, Context(timeout))

    async def status(self, wait_s: int = 0) -> pb.GetMailStatusResponse:
        return await self.GetMailStatus(pb.GetMailStatusRequest(wait_ms=wait_s * 1_000), timeout=wait_s + 1)

    async def problem_after(self, seconds: float) -> str:
        await asyncio.sleep(seconds)
        status = await self.status()
        assert status.is_known
        return status.problem

    def sell(self, *numbers: int) -> None:
        for number in numbers:
            order = replace(words.order(number), notify=True, customer_hash=str(number))
            enqueue = queue_commands.Enqueue(order, words.fingerprint(1), words.BOUNDS, delivery=b"sealed")
            self.commit(enqueue, words.complete(words.approved(number)))

    def record(self, number: int) -> ShopRecord:
        return self.machine.record(words.order_id(number))

    def states(self, *numbers: int) -> set[MailState]:
        return {mail.state for number in numbers for mail in self.record(number).mails}


@pytest.fixture
def server(monkeypatch: pytest.MonkeyPatch) -> Server:
    def composed(record: ShopRecord, number: int, *_: object, **__: object) -> OutgoingMail:
        is_for_owner = record.mails[number].kind.is_for_owner
        return OutgoingMail(SHOP.email, OWNER if is_for_owner else str(words.number_of(record.order_id)), b"")

    async def inline(function: Callable[..., OutgoingMail], *arguments: object) -> OutgoingMail:
        return function(*arguments)

    server = Server()
    monkeypatch.setattr(Composer, "compose", staticmethod(composed))
    monkeypatch.setattr(aiosmtplib, "SMTP", lambda **_: server)
    # Virtual time does not wait for threads.
    monkeypatch.setattr(asyncio, "to_thread", inline)
    monkeypatch.setattr("ssl.create_default_context", lambda: None)
    return server


@asynccontextmanager
async def running(*loops: Coroutine[Any, Any, None]) -> AsyncIterator[None]:
    tasks = [asyncio.create_task(loop) for loop in loops]
    yield
    for task in tasks:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task


def orchestrators(queue: Queue, count: int = 1, password: str = "right") -> list[Coroutine[Any, Any, None]]:
    url = parse_smtp_url(f"smtp://shop:{password}@mail.example")
    mailers = (mailer.Mailer(OutboxClient(queue, password), Composer(url, SEALER), lambda: SHOP) for _ in range(count))
    return [loop for it in mailers for loop in it.loops()]


def most_in_ten_minutes(times: list[float]) -> int:
    return max(sum(start <= time <= start + 600 for time in times) for start in times)


@pytest.mark.parametrize(("code", "cause"), [(535, "refused the user name or password"), (454, "cannot check the")])
async def test_three_orchestrators_fail_at_most_two_logins_in_ten_minutes(
    server: Server, code: int, cause: str
) -> None:
    queue, server.login_code = Queue(), code
    queue.sell(1, 2, 3, 4)
    async with running(*orchestrators(queue, 3)):
        for _ in range(2):
            assert cause in await queue.problem_after(250)
            queue.change_leader()
            assert cause in await queue.problem_after(2.1)
    async with running(*orchestrators(queue, 3)):
        assert cause in await queue.problem_after(30)
        server.login_code = 235
        assert await queue.problem_after(100) == ""
    assert len(server.failed_logins) == 2
    assert queue.states(1, 2, 3, 4) == {MailState.SENT}


async def test_a_server_that_takes_minutes_to_accept_a_message_gets_it_once(server: Server) -> None:
    queue, server.accepting_s = Queue(), 300
    queue.sell(1)
    async with running(*orchestrators(queue, 2)):
        await asyncio.sleep(400)
    assert (sorted(server.recipients), queue.states(1)) == (["1", OWNER], {MailState.SENT})


@pytest.mark.parametrize("step", ["rcpt_s", "accepting_s"])
async def test_a_new_leader_does_not_hand_out_a_message_that_is_still_being_sent(server: Server, step: str) -> None:
    queue = Queue()
    setattr(server, step, 200)
    queue.sell(1)
    async with running(*orchestrators(queue)):
        await asyncio.sleep(100)
        queue.consensus.status = dataclasses.replace(queue.consensus.status, term=2)
        queue.change_leader()
        async with running(*orchestrators(queue)):
            await asyncio.sleep(600)
    assert (server.contents, queue.states(1)) == (2, {MailState.SENT})


@pytest.mark.parametrize("is_refused", [False, True])
async def test_an_orchestrator_that_loses_its_lease_during_a_slow_step_leaves_the_message_to_another(
    server: Server, is_refused: bool
) -> None:
    queue, server.rcpt_s = Queue(), 200
    link = mock.Mock(wraps=queue)
    queue.sell(1)
    async with running(*orchestrators(link)):
        await asyncio.sleep(10)
        link.ReportMailer.side_effect = link.PollMail.side_effect = Unreachable("partitioned")
        async with running(*orchestrators(queue)):
            await asyncio.sleep(100)
            link.ReportMailer.side_effect = link.PollMail.side_effect = None
            server.refusals = {"1": (450, "Greylisted")} if is_refused else {}
            await asyncio.sleep(100)
            server.refusals = {}
            await asyncio.sleep(600)
    assert (server.contents, queue.states(1)) == (2, {MailState.SENT})


async def test_a_very_slow_server_is_reported_and_still_gets_the_mail(server: Server) -> None:
    queue, server.greeting_s = Queue(), 200
    queue.sell(1)
    async with running(*orchestrators(queue)):
        assert "has not responded yet" in await queue.problem_after(46)
        assert await queue.problem_after(600) == ""
    assert queue.states(1) == {MailState.SENT}


async def test_the_message_of_an_orchestrator_that_stops_is_sent_by_another(server: Server) -> None:
    queue, server.accepting_s = Queue(), 300
    queue.sell(1)
    async with running(*orchestrators(queue)):
        await asyncio.sleep(100)
    server.accepting_s = 0
    async with running(*orchestrators(queue)):
        await asyncio.sleep(70)
    assert queue.states(1) == {MailState.SENT}


async def test_a_revoked_password_that_two_orchestrators_try_concurrently_doubles_the_pause(server: Server) -> None:
    queue = Queue()
    async with running(*orchestrators(queue, 3)):
        assert await queue.problem_after(10) == ""
        server.login_code = 535
        queue.sell(1)
        assert "password" in await queue.problem_after(1)
        queue.sell(2, 3, 4)
        await asyncio.sleep(700)
    assert most_in_ten_minutes(server.failed_logins) == 2


async def test_a_corrected_url_replaces_the_problem_while_an_old_orchestrator_still_runs(server: Server) -> None:
    queue = Queue()
    async with running(*orchestrators(queue, password="wrong")):
        assert "password" in await queue.problem_after(1)
        async with running(*orchestrators(queue)):
            assert await queue.problem_after(1) == ""


@pytest.mark.parametrize(
    ("fault", "cause", "within_s", "recovery_s"),
    [({"is_down": True}, "nothing listens", 1, 65), ({"greeting_s": DAY_S}, "respond", 46, COMMAND_TIMEOUT_S)],
)
async def test_a_dead_server_is_reported_without_any_message_until_it_recovers(
    server: Server, fault: dict[str, object], cause: str, within_s: int, recovery_s: float
) -> None:
    queue = Queue()
    vars(server).update(fault)
    async with running(*orchestrators(queue, 3)):
        assert not (await queue.status()).is_known
        assert cause in (await queue.status(wait_s=within_s)).problem
        assert cause in await queue.problem_after(120)
        vars(server).update(vars(Server()))
        assert await queue.problem_after(recovery_s) == ""


@pytest.mark.parametrize("count", [1, 3])
@pytest.mark.parametrize("greeting_s", [5, 20, 40])
async def test_a_server_that_greets_late_gets_the_mail_without_a_warning(
    server: Server, greeting_s: int, count: int
) -> None:
    queue, server.greeting_s = Queue(), greeting_s
    queue.sell(1)
    sent_by = now() + 2 * greeting_s + 5
    async with running(*orchestrators(queue, count)):
        while now() < sent_by:
            assert await mail_problems(queue, is_live=True) == []
            await asyncio.sleep(0.5)
    assert queue.states(1) == {MailState.SENT}


async def test_an_orchestrator_that_stops_during_its_first_check_is_reported(server: Server) -> None:
    queue, server.greeting_s = Queue(), 20
    async with running(*orchestrators(queue)):
        await asyncio.sleep(1)
    await asyncio.sleep(2)
    (problem,) = await mail_problems(queue, is_live=True)
    assert "has not reported" in problem


async def test_a_message_does_not_outlast_its_lease_behind_acknowledgements(server: Server) -> None:
    queue, server.greeting_s = Queue(), 20
    sender = mailer.Mailer(
        OutboxClient(queue, ""), Composer(parse_smtp_url("smtp://mail.example"), SEALER), lambda: SHOP
    )
    statement = Statement("Eve", "", "eve@example.org")
    async with running(*sender.loops(), *(sender.acknowledge("001-041", statement, 0) for _ in range(9))):
        await asyncio.sleep(21)
        queue.sell(1)
        await asyncio.sleep(200)
    assert Counter(server.recipients) == {"1": 1, OWNER: 1, statement.email: 9}


@pytest.mark.parametrize(
    ("refused", "reply", "is_problem"),
    [
        (["1"], (550, "Mailbox unavailable"), False),
        (["1", "2"], (450, "4.1.2 Domain not found"), False),
        (["1", OWNER], (550, "Mailbox unavailable"), True),
        (["1"], (550, "Outgoing mail has been suspended"), True),
    ],
)
async def test_refused_messages_wait_and_alarm_the_owner_only_if_the_account_is_suspect(
    server: Server, refused: list[str], reply: tuple[int, str], is_problem: bool
) -> None:
    queue, server.refusals = Queue(), dict.fromkeys(refused, reply)
    queue.sell(*(int(it) for it in refused if it != OWNER))
    async with running(*orchestrators(queue, 3)):
        assert ("Ask your mail provider" in await queue.problem_after(30)) == is_problem
        server.refusals.clear()
        assert await queue.problem_after(61) == ""
    assert queue.states(1) == {MailState.SENT}


async def test_checks_do_not_use_up_a_limit_of_one_message_a_minute(server: Server) -> None:
    attempts: Counter[float] = Counter()

    async def limited(sender: str, **_: object) -> None:
        minute = now() // 60
        attempts[minute] += 1
        if attempts[minute] > 1:
            raise aiosmtplib.SMTPSenderRefused(450, "4.7.1 Error: too much mail from 192.0.2.1", sender)

    queue, server.mail = Queue(), limited
    queue.sell(1)
    async with running(*orchestrators(queue)):
        assert "raise the limit" in await queue.problem_after(5)
        assert await queue.problem_after(200) == ""
    assert queue.states(1) == {MailState.SENT}


async def test_a_customer_who_gets_mail_shows_that_earlier_refusals_are_not_about_the_account(server: Server) -> None:
    queue, server.refusals = Queue(), dict.fromkeys("13", (550, "Mailbox unavailable"))
    async with running(*orchestrators(queue)):
        for number in (1, 2, 3):
            queue.sell(number)
            assert await queue.problem_after(70) == ""


@pytest.mark.parametrize(("settings", "problem"), [(lambda: SHOP, no_server.NO_SERVER), (ShopSettings, "")])
async def test_a_missing_url_is_a_problem_only_in_a_live_shop(
    settings: Callable[[], ShopSettings], problem: str
) -> None:
    queue = Queue()
    async with running(no_server.keep_reporting(OutboxClient(queue, ""), settings, no_server.NO_SERVER)):
        assert (await queue.status(wait_s=3)).problem == problem


async def test_switching_email_off_empties_the_outbox() -> None:
    queue = Queue()
    queue.sell(1, 2)
    async with running(no_server.keep_skipping(OutboxClient(queue, ""))):
        await asyncio.sleep(1)
    assert queue.states(1, 2) == {MailState.SKIPPED}


async def test_mail_is_undeliverable_once_its_order_has_not_changed_for_seven_days() -> None:
    queue = Queue()
    queue.archive.failure = psycopg.OperationalError()
    queue.sell(1, 2)
    async with running(queue.outbox.keep_expiring()):
        await asyncio.sleep(7 * DAY_S - 1)
        assert queue.states(1, 2) == {MailState.WAITING}
        queue.commit(words.request_refund(2))
        await asyncio.sleep(3_600)
    assert (queue.states(1), queue.states(2)) == ({MailState.UNDELIVERABLE}, {MailState.WAITING})
    assert words.order_id(1) not in queue.machine.work


async def test_a_shop_that_was_stopped_for_months_sends_no_old_mail(server: Server) -> None:
    queue = Queue()
    queue.sell(1, 2)
    queue.archive.old_index = queue.record(1).ended_index
    async with running(*orchestrators(queue)):
        await asyncio.sleep(5)
    assert (queue.states(1), queue.states(2)) == ({MailState.UNDELIVERABLE}, {MailState.SENT})


@pytest.mark.parametrize(("outage_s", "expected"), [(3_000, ["eve@example.org"]), (4_000, [])])
async def test_an_acknowledgement_outside_the_outbox_is_retried_for_an_hour(
    server: Server, outage_s: int, expected: list[str]
) -> None:
    sender = mailer.Mailer(
        OutboxClient(Queue(), ""), Composer(parse_smtp_url("smtp://mail.example"), SEALER), lambda: SHOP
    )
    server.refusals["eve@example.org"] = (450, "Greylisted")
    async with running(*sender.loops(), sender.acknowledge("001-041", Statement("Eve", "", "eve@example.org"), 0)):
        await asyncio.sleep(outage_s)
        server.refusals.clear()
        await asyncio.sleep(300)
    assert server.recipients == expected


async def test_no_acknowledgement_is_lost_while_it_waits_for_its_turn_at_a_slow_server(server: Server) -> None:
    sender = mailer.Mailer(
        OutboxClient(Queue(), ""), Composer(parse_smtp_url("smtp://mail.example"), SEALER), lambda: SHOP
    )
    statement, server.rcpt_s = Statement("Eve", "", "eve@example.org"), 250
    async with running(*sender.loops(), *(sender.acknowledge("001-041", statement, 0) for _ in range(20))):
        await asyncio.sleep(20 * 260)
    assert server.contents == 20


async def test_email_resumes_after_a_bug_in_its_loop_and_the_orchestrator_names_the_bug(server: Server) -> None:
    queue = Queue()
    queue.sell(1)
    async with running(*orchestrators(queue)):
        with mock.patch.object(queue, "PollMail", side_effect=KeyError("ada@example.org")):
            await asyncio.sleep(10)
        await asyncio.sleep(60)
        assert queue.states(1) == {MailState.SENT}
    (problem,) = bugs.problems()
    assert problem.startswith("raised an unexpected KeyError at bookstore/shop/extensions/orchestrator/mail/outbox.py:")
