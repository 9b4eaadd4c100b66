"""The mailer between a real three-node queue and a real SMTP server."""

from contextlib import aclosing
from pathlib import Path

import pytest
import structlog
from structlog.testing import LogCapture

from bookstore.shop.extensions.orchestrator.mail import mailer, monitor
from bookstore.shop.extensions.orchestrator.mail.message import message_id
from tests.integration.shop.extensions.orchestrator.mail.mailing import mailing, outbox_becomes, sell
from tests.support.mail.examples import SHOP
from tests.support.mail_server import MailFault, MailServer
from tests.support.order_queue.queue_cluster import NODE_IDS, TIMEOUT_S, LocalQueue, local_queue
from tests.support.order_queue.words import order_id
from tests.support.waiting import eventually_async
from tests.support.wording import Containing
from utils.pb import outbox_pb2
from utils.pb.outbox_pb2_grpc import OutboxServiceStub
from utils.rpc.cluster import ClusterChannel
from utils.runtime.retries import Backoff


async def test_a_dead_mail_server_delays_no_order_and_loses_no_message(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(monitor, "BACKOFF", Backoff(first_s=0.25, longest_s=0.25, jitter=0))
    capture = LogCapture()
    for module in (mailer, monitor):
        monkeypatch.setattr(module, "log", structlog.wrap_logger(None, [capture], structlog.BoundLogger))
    logs = capture.entries
    with MailServer(login=("shop", "s3cret")) as server:
        server.stop()
        async with local_queue(tmp_path) as queue:
            await sell(queue, 1, "before.mail.was.on@example.org", notify=False)
            settings = None
            async with mailing(queue, server.url, lambda: settings):
                await sell(queue, 2, "ann@example.org")
                settings = SHOP
                await eventually_async(lambda: [it for it in logs if it["event"] == "email waits"], "a failed attempt")
                await sell(queue, 3, "bob@example.org")
            # The orchestrator restarts, and the queue loses its leader.
            await queue.stop(await queue.leader())
            server.fail_once(MailFault.ACCEPT_AND_DROP, MailFault.TEMPORARY)
            server.start()
            async with mailing(queue, server.url, lambda: SHOP):
                await outbox_becomes(queue, 2, "sent", "sent")
                await outbox_becomes(queue, 3, "sent", "sent")
            await outbox_becomes(queue, 1)
    assert len(server.messages) > 4
    assert {(mail.message_id, *mail.recipients) for mail in server.messages} == {
        (message_id(order_id(2), 0), "ann@example.org"),
        (message_id(order_id(2), 1), SHOP.email),
        (message_id(order_id(3), 0), "bob@example.org"),
        (message_id(order_id(3), 1), SHOP.email),
    }
    assert not any(secret in str(logs) for secret in ("@", "s3cret", "Ann"))


async def test_a_bad_message_holds_up_neither_the_others_nor_shutdown(tmp_path: Path) -> None:
    # The test would take 13 minutes if anything waited for the server that hangs.
    with MailServer() as server:
        server.refusals["gone@example.org"] = "550 5.1.1 No such user"
        server.fail_once(MailFault.HANG)
        async with local_queue(tmp_path) as queue, mailing(queue, server.url):
            await sell(queue, 1, "hangs@example.org")
            await eventually_async(lambda: server.faults, "the server hangs")
            for number in range(2, 2 + mailer.SENDERS):
                await sell(queue, number, "", delivery=b"cannot be decoded")
            await sell(queue, 10, "gone@example.org")
            await sell(queue, 11, "+44 20 7946 0000")
            await sell(queue, 12, "ann@example.org")
            await outbox_becomes(queue, 10, "undeliverable", "skipped")
            await outbox_becomes(queue, 11, "skipped", "skipped")
            await outbox_becomes(queue, 12, "sent", "skipped")
            await outbox_becomes(queue, 2, "waiting", "waiting")


async def status_of(queue: LocalQueue) -> outbox_pb2.GetMailStatusResponse:
    async with aclosing(ClusterChannel([queue.address(node) for node in NODE_IDS])) as channel:
        request = outbox_pb2.GetMailStatusRequest(wait_ms=int(TIMEOUT_S * 1_000))
        return await OutboxServiceStub(channel).GetMailStatus(request, timeout=TIMEOUT_S)


async def test_a_wrong_password_is_reported_after_one_login_and_a_corrected_one_is_tried_immediately(
    tmp_path: Path,
) -> None:
    with MailServer(login=("shop", "s3cret")) as server:
        async with local_queue(tmp_path) as queue:
            wrong = server.url.replace("s3cret", "wr0ng")
            async with mailing(queue, wrong), mailing(queue, wrong), mailing(queue, wrong):
                await sell(queue, 1, "ann@example.org")
                assert (await status_of(queue)).problem == Containing(
                    "refused", "password", "535 5.7.8", "`bookstore secrets set SMTP_URL`"
                )
            assert server.login_attempts == 1
            async with mailing(queue, server.url):
                await outbox_becomes(queue, 1, "sent", "skipped")
                assert await status_of(queue) == outbox_pb2.GetMailStatusResponse(is_known=True)
