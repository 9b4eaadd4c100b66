"""ProviderService in the payment process, and `bookstore payments check`."""

import asyncio
import os
import subprocess
import sys
from pathlib import Path

import pytest
from msgspec.structs import replace

from bookstore.launcher.owner_secrets import STRIPE_SECRET_KEY
from bookstore.shop.extensions.payment import sandbox_check
from bookstore.shop.extensions.payment.config import StripeConfig
from bookstore.shop.extensions.payment.provider import ManualProvider
from bookstore.shop.extensions.payment.provider_servicer import ProviderServicer
from bookstore.shop.rules.billing.bill_events import BillEvent, Expired, Opened
from bookstore.shop.rules.billing.bill_steps import BillStep, StepKind
from bookstore.shop.rules.convert import event_from_proto, order_record_to_proto
from bookstore.shop.rules.record.bill import Bill, BillRefund, RefundState
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.support.fake_stripe import FakeStripe
from tests.support.order_queue.in_memory import Context
from tests.support.payment.payment_process import payment_process
from tests.support.two_phase_commit.builders import attempt, commit, order_id, transaction
from utils.domain.order import BillTerms, PaymentInstrument, PaymentMethod, PricedItem, QueuedOrder
from utils.domain.order_result import OrderState
from utils.pb import billing_pb2 as pb
from utils.rpc.errors import InvalidArgument, Unavailable
from utils.rpc.mirror import fields_of
from utils.two_phase_commit.messages import VoteKind
from utils.wire.convert import payment_method_to_proto

REFUND = BillRefund("a" * 32, 500)


def step_request(method: PaymentMethod, kind: StepKind, refund_id: str = "") -> pb.PerformStepRequest:
    terms = BillTerms(35 * 60_000, shop_name="Quay Books", return_url="https://shop.example/")
    order = QueuedOrder(order_id(1), (PricedItem("Book A", 1, 1_250),), 0, 1_250, PaymentInstrument(method, "", ""))
    bill = Bill(1_250, refunds=(REFUND,))
    record = ShopRecord(order_id(1), OrderState.APPROVED, 104, b"", order=replace(order, terms=terms), bill=bill)
    task = pb.BillTask(record=order_record_to_proto(record), step=fields_of(BillStep(kind, refund_id)))
    return pb.PerformStepRequest(task=task)


async def perform(method: PaymentMethod, kind: StepKind, refund_id: str = "") -> BillEvent | None:
    response = await ProviderServicer(None).PerformStep(step_request(method, kind, refund_id), Context())
    return event_from_proto(response.event)


@pytest.mark.parametrize("method", [PaymentMethod.PREPAYMENT, PaymentMethod.ON_COLLECTION])
async def test_a_manual_bill_closes_immediately_and_its_refund_is_owed(method: PaymentMethod) -> None:
    assert await perform(method, StepKind.CLOSE) == Expired("")
    report = await perform(method, StepKind.REFUND, REFUND.refund_id)
    assert (report.state, report.refund_id, report.amount_cents) == (RefundState.OWED, REFUND.refund_id, 500)
    with pytest.raises(InvalidArgument):
        await perform(method, StepKind.REFUND, "b" * 32)


async def test_without_a_key_stripe_is_unavailable_and_has_no_events() -> None:
    servicer = ProviderServicer(None)
    with pytest.raises(Unavailable, match="STRIPE_SECRET_KEY is not set"):
        await servicer.CheckProvider(
            pb.CheckProviderRequest(method=payment_method_to_proto(PaymentMethod.STRIPE)), None
        )
    with pytest.raises(Unavailable, match="STRIPE_SECRET_KEY is not set"):
        await perform(PaymentMethod.STRIPE, StepKind.CLOSE)
    assert await servicer.ListProviderEvents(pb.ListProviderEventsRequest(), None) == pb.ListProviderEventsResponse()


async def test_a_step_that_outlasts_the_callers_deadline_is_unavailable(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ManualProvider, "close", lambda *_: asyncio.Event().wait())
    with pytest.raises(Unavailable, match="did not respond"):
        await ProviderServicer(None).PerformStep(step_request(PaymentMethod.PREPAYMENT, StepKind.CLOSE), Context(0.01))


def test_the_sdk_is_not_imported_without_need() -> None:
    program = "import sys, payment.__main__, bookstore.shop.commands.payments; sys.exit('stripe' in sys.modules)"
    subprocess.run([sys.executable, "-c", program], check=True)


async def test_two_phase_commit_goes_on_while_stripe_hangs_and_the_sdk_writes_no_file(tmp_path: Path) -> None:
    (home := tmp_path / "home").mkdir()
    instrument = PaymentInstrument(PaymentMethod.STRIPE, "", "")
    with FakeStripe() as stripe:
        async with payment_process(
            tmp_path, **stripe.environment, HOME=str(home), XDG_CONFIG_HOME=str(home)
        ) as payment:
            await payment.prepare(transaction(attempt(order=2), instrument=instrument))
            assert stripe.calls == []
            request = step_request(PaymentMethod.STRIPE, StepKind.OPEN)
            with stripe.hold("sessions.create") as arrived:
                hanging = asyncio.ensure_future(payment.provider.PerformStep(request, timeout=60))
                assert await asyncio.to_thread(arrived.wait, 60)
                (vote,) = await payment.prepare(transaction(attempt(order=3), instrument=instrument))
                (acknowledgement,) = await payment.decide(commit(attempt(order=3)))
            assert (vote.kind, bool(acknowledgement.confirmation_code)) == (VoteKind.COMMIT, True)
            # The held request may have timed out, as on a slow machine.
            await asyncio.gather(hanging, return_exceptions=True)
            event = event_from_proto((await payment.provider.PerformStep(request, timeout=60)).event)
            assert isinstance(event, Opened)
            assert stripe.session(event.url)["metadata"]["order_number"] == "001-041"
            assert await payment.stop() == 0
    assert list(home.iterdir()) == []


def check_command(stripe: FakeStripe, shop: Path, *arguments: str) -> subprocess.Popen[str]:
    """Runs the check with a key that only `shop` has stored."""
    STRIPE_SECRET_KEY.store(shop, stripe.key)
    command = [sys.executable, "-m", "bookstore", "--data-dir", str(shop), "payments", "check", *arguments]
    environment = os.environ | stripe.environment | {"STRIPE_SECRET_KEY": "", "STRIPE_SECRET_KEY_FILE": ""}
    return subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def test_the_check_takes_the_owner_through_pay_expire_and_refund(tmp_path: Path) -> None:
    lines = []
    with FakeStripe() as stripe, check_command(stripe, tmp_path, "--currency", "isk") as check:
        for line in check.stdout:
            lines.append(line.strip())
            if lines[-1].startswith(stripe.url):
                stripe.pay(lines[-1])
    assert (check.returncode, lines[-1]) == (0, "All checks passed."), lines
    assert "ok: a refund of the whole rest returns ISK1,999" in lines
    assert [session["status"] for session in stripe.sessions()] == ["expired", "expired", "complete"]
    assert [(entry.payments, entry.refunds) for entry in stripe.ledger().values()] == [([200_000], [100, 199_900])]


def test_the_check_refuses_a_live_key_without_using_it(tmp_path: Path) -> None:
    with FakeStripe(is_live=True) as stripe, check_command(stripe, tmp_path) as check:
        assert "STRIPE_SECRET_KEY is a live key" in check.stdout.read()
    assert (check.returncode, stripe.calls) == (1, [])


async def test_the_check_names_the_step_that_failed() -> None:
    def owner(text: str) -> None:
        if stripe.url in text:
            stripe.pay(stripe.sessions()[-1]["id"])
            stripe.dispute(stripe.sessions()[-1]["id"])

    with FakeStripe() as stripe:
        config = StripeConfig(secret_key=stripe.key, api_base=stripe.url)
        with pytest.raises(sandbox_check.CheckFailedError, match=r"a partial refund returns €1\.00.*charged back"):
            await sandbox_check.run(config, 2_000, "EUR", owner)


async def test_the_check_finds_a_key_that_may_not_read_disputes() -> None:
    def owner(text: str) -> None:
        if stripe.url in text:
            stripe.pay(stripe.sessions()[-1]["id"])

    with FakeStripe() as stripe:
        stripe.forbidden = {"disputes.list"}
        with pytest.raises(Unavailable, match="lacks a permission"):
            await sandbox_check.run(StripeConfig(secret_key=stripe.key, api_base=stripe.url), 2_000, "EUR", owner)
