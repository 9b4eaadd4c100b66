"""Withdrawals, cancellations and link emails, in the queue's state machine and its service."""

import pytest
from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import commands
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.rules.billing import bill_events as events, bookings
from bookstore.shop.rules.changes.customer import (
    LINK_PAUSE_MS,
    LINKS_MAX,
    OPEN_UNVERIFIED_MAX,
    REPEAT_MS,
    WITHDRAWALS_MAX,
    CloseWithdrawals,
    GiveUp,
    SendLink,
    Withdraw,
)
from bookstore.shop.rules.changes.fulfilment import Pack, Ship
from bookstore.shop.rules.changes.mail_changes import FinishMail, ResendMail
from bookstore.shop.rules.changes.personal_data import Erase
from bookstore.shop.rules.mail.queued_mail import is_current
from bookstore.shop.rules.orders.order_status import OrderProblem, findings
from bookstore.shop.rules.record.bill import BillState, RefundState
from bookstore.shop.rules.record.mail import MailState
from bookstore.shop.rules.record.order_states import Transition
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.rules.record.withdrawal import Withdrawal
from order_queue import queue_commands
from tests.support.order_queue import words
from tests.support.order_queue.harness import Harness
from utils.domain.order import PaymentMethod
from utils.pb import customer_pb2 as pb
from utils.rpc.errors import FailedPrecondition, InvalidArgument, NotFound, Unavailable

ID, AT_MS, TOTAL = words.order_id(1), 1_900_000_000_000, 2_999
SHIP = words.change(ID, Ship("monday"), AT_MS, "ada")
PACK = words.change(ID, Pack("monday"), AT_MS, "ada")
WITHDRAWAL = Withdraw(is_verified=True, key="a" * 32, statement=b"x")


def withdraw(key: object = "a", *, is_verified: bool = True, at_ms: int = AT_MS) -> commands.ChangeOrder:
    return words.change(ID, Withdraw(is_verified, str(key), b"sealed statement"), at_ms)


def close(count: int) -> commands.ChangeOrder:
    return words.change(ID, CloseWithdrawals(count), AT_MS, "ada")


def happens(event: events.BillEvent) -> commands.ChangeOrder:
    return words.on_bill(ID, event, AT_MS)


class Queue(Harness):
    """A queue with one approved order."""

    def __init__(self, method: PaymentMethod = PaymentMethod.PREPAYMENT, *, paid_cents: int = TOTAL) -> None:
        super().__init__()
        self.put(words.order(1) if method.is_simulated else words.billed(1, method), delivery=b"sealed")
        self.execute(ID)
        if method.is_hosted:
            self.commit(happens(events.Opened("cs_1", "https://pay.example")))
        if paid_cents and not method.is_simulated:
            self.commit(happens(events.Received(paid_cents, "cs_1" * method.is_hosted)))
        self.send_mail()

    @property
    def record(self) -> ShopRecord:
        record = self.machine.record(ID)
        assert record is not None
        return record

    def send_mail(self) -> list[str]:
        waiting = [(n, mail.kind) for n, mail in enumerate(self.record.mails) if mail.state is MailState.WAITING]
        self.commit(*(words.change(ID, FinishMail(number, MailState.SENT)) for number, _ in waiting))
        return [kind for _, kind in waiting]

    def try_to_evict(self) -> bool:
        record = self.archive.records[ID] = self.record
        self.commit(words.mark_recorded(record.changed_index), words.evict(record.changed_index))
        return self.machine.is_evicted(ID)

    def restart(self) -> None:
        restarted = ShopMachine()
        restarted.restore(self.machine.snapshot())
        self.machine.restore(restarted.snapshot())


@pytest.mark.parametrize("method", [PaymentMethod.PREPAYMENT, PaymentMethod.STRIPE, PaymentMethod.CARD])
def test_a_withdrawn_order_stays_held_across_a_restart_until_the_owner_has_dealt_with_it(method: PaymentMethod) -> None:
    queue = Queue(method)
    queue.commit(withdraw())
    queue.send_mail()
    queue.restart()
    for mark in (SHIP, PACK, replace(SHIP, change=replace(SHIP.change, is_collected=True))):
        assert isinstance(queue.commit(mark), commands.ChangeRefused)
    assert not queue.try_to_evict()
    assert queue.commit(close(1), SHIP).record.is_sent
    queue.send_mail()
    assert queue.try_to_evict()


def test_a_withdrawal_that_the_owner_has_not_seen_keeps_the_hold() -> None:
    assert isinstance(Queue().commit(withdraw("a"), withdraw("b"), close(1), SHIP), commands.ChangeRefused)


def test_each_withdrawal_gets_its_two_emails_and_a_repeat_adds_nothing() -> None:
    queue = Queue()
    queue.commit(withdraw("a"), withdraw("a", at_ms=AT_MS + 10 * REPEAT_MS), withdraw("b"))
    assert [one.at_ms for one in queue.record.withdrawals] == [AT_MS, AT_MS]
    assert all(is_current(queue.record, len(queue.record.mails) - back) for back in (1, 2, 3, 4))
    assert queue.send_mail() == ["withdrawal", "newWithdrawal"] * 2
    copy = queue.commit(words.change(ID, ResendMail(len(queue.record.mails) - 2))).record.mails[-1]
    assert (copy.kind, copy.withdrawal, copy.state) == ("withdrawal", 2, "waiting")


def test_the_same_words_are_a_new_withdrawal_only_well_after_the_first_was_closed() -> None:
    queue = Queue()
    assert not queue.commit(withdraw(), close(1), withdraw(at_ms=AT_MS + REPEAT_MS - 1)).is_new
    assert queue.commit(withdraw(at_ms=AT_MS + REPEAT_MS)).record.is_withdrawn


def test_a_shipped_order_waits_for_its_whole_refund() -> None:
    queue = Queue(PaymentMethod.STRIPE)
    queue.commit(SHIP, withdraw(), happens(events.Refund("one", copies={"Book A": 1})))
    assert [finding.problem for finding in findings(queue.record)] == [OrderProblem.RETURN_AWAITED]
    assert not list(findings(queue.commit(happens(events.Refund())).record))


@pytest.mark.parametrize("method", [PaymentMethod.PREPAYMENT, PaymentMethod.ON_COLLECTION])
def test_a_withdrawal_cancels_an_unpaid_order(method: PaymentMethod) -> None:
    queue = Queue(method, paid_cents=0)
    record = queue.commit(withdraw(), withdraw(), happens(events.Restocked())).record
    assert (record.bill.state, record.open_withdrawals, len(record.withdrawals)) == (BillState.LAPSED, (), 1)
    assert queue.send_mail() == ["withdrawal", "newWithdrawal", "lapsed"]
    assert [finding.problem for finding in findings(record)] == [OrderProblem.NOTICE]


@pytest.mark.parametrize("is_verified", [False, True])
def test_only_a_verified_withdrawal_from_a_lapsed_order_gets_a_notice(is_verified: bool) -> None:
    queue = Queue(paid_cents=0)
    record = queue.commit(happens(events.Cancel()), withdraw(is_verified=is_verified)).record
    assert record.has_withdrawal_notice is is_verified


def test_a_payment_that_wins_the_race_against_a_withdrawal_leaves_the_order_held() -> None:
    queue = Queue(PaymentMethod.STRIPE, paid_cents=0)
    assert queue.commit(withdraw()).record.bill.state is BillState.CLOSING
    assert queue.commit(happens(events.Received(TOTAL, "cs_1"))).record.bill.is_paid
    assert isinstance(queue.commit(SHIP), commands.ChangeRefused)
    assert [finding.problem for finding in findings(queue.record)] == [OrderProblem.WITHDRAWN]


def test_unverified_withdrawals_only_alert_the_owner_and_never_block_the_customer() -> None:
    queue = Queue(PaymentMethod.ON_COLLECTION, paid_cents=0)
    queue.commit(*(withdraw(key, is_verified=False) for key in range(9)))
    assert (len(queue.record.withdrawals), queue.send_mail()) == (OPEN_UNVERIFIED_MAX, [])
    assert queue.record.allows(Transition.MARK_READY)
    assert [finding.problem for finding in findings(queue.record)] == [OrderProblem.WITHDRAWAL_UNVERIFIED]
    for key in range(9, 30):
        queue.commit(close(99), withdraw(key, is_verified=False))
    assert len(queue.record.withdrawals) == WITHDRAWALS_MAX
    assert queue.commit(withdraw(0)).record.bill.closing


async def test_a_cancelled_transfer_owes_its_part_payment_and_the_rest_does_not_revive_it() -> None:
    queue = Queue(paid_cents=1_000)
    with pytest.raises(FailedPrecondition, match="only the shop"):
        await queue.change_order(ID, GiveUp())
    await queue.change_order(ID, GiveUp(any_method=True))
    queue.commit(happens(events.RefundReported(RefundState.OWED, queue.record.bill.refunds[0].refund_id)))
    assert (queue.record.bill.owed_cents, queue.send_mail()) == (1_000, ["attention"])
    bill = queue.commit(happens(events.Received(TOTAL))).record.bill
    assert (bill.is_paid, bill.refundable_cents) == (False, 0)


def test_the_owner_is_told_to_unpack_a_cancelled_order() -> None:
    queue = Queue(PaymentMethod.ON_COLLECTION, paid_cents=0)
    record = queue.commit(PACK, happens(events.CustomerCancel())).record
    assert "Put its books back on the shelf." in next(findings(record)).detail
    assert (record.is_ready, queue.send_mail()[-1]) == (False, "attention")


def test_an_unpaid_order_that_has_left_the_shop_is_not_cancelled() -> None:
    queue = Queue()
    assert not queue.commit(SHIP, words.on_bill(ID, bookings.Reversal(1), AT_MS, "ada")).record.bill.is_paid
    assert isinstance(queue.commit(happens(events.CustomerCancel())), commands.ChangeRefused)
    record = queue.commit(withdraw()).record
    assert (record.bill.closing, record.is_withdrawn) == (None, True)


@pytest.mark.parametrize("is_evicted", [False, True])
@pytest.mark.parametrize("was_erased", [False, True])
async def test_erasure_waits_for_an_open_withdrawal_and_then_removes_its_statement(
    was_erased: bool, is_evicted: bool
) -> None:
    queue = Queue()
    queue.commit(SHIP)
    if was_erased:
        await queue.change_order(ID, Erase())
    queue.commit(withdraw())
    with pytest.raises(FailedPrecondition, match="withdrawal that is not dealt with"):
        await queue.change_order(ID, Erase())
    queue.commit(close(1))
    queue.send_mail()
    assert not is_evicted or queue.try_to_evict()
    await queue.change_order(ID, Erase())
    assert queue.machine.first_unrecorded(1)[0].withdrawals == (Withdrawal(AT_MS, True, "", b"", AT_MS, "ada"),)


async def test_an_evicted_order_is_found_and_takes_a_withdrawal_unless_postgresql_is_down() -> None:
    queue = Queue()
    position = queue.record.position
    assert queue.try_to_evict()
    found = (await queue.call("FindOrder", pb.FindOrderRequest(position=position))).record
    assert (found.order_id, found.delivery) == (ID, b"sealed")
    with pytest.raises(NotFound):
        await queue.call("FindOrder", pb.FindOrderRequest(position=position + 1))
    queue.archive.failure = OSError("down")
    with pytest.raises(Unavailable):
        await queue.change_order(ID, WITHDRAWAL)
    queue.archive.failure = None
    assert len((await queue.change_order(ID, WITHDRAWAL)).withdrawals) == 1
    assert isinstance(queue.commit(SHIP), commands.ChangeRefused)


async def test_requests_without_effect_stay_out_of_the_log() -> None:
    queue = Queue()
    for key in range(WITHDRAWALS_MAX):
        await queue.change_order(ID, replace(WITHDRAWAL, key=f"{key:032}"))
    await queue.change_order(ID, SendLink())
    index = queue.consensus.status.last_applied
    await queue.change_order(ID, SendLink())
    await queue.change_order(ID, replace(WITHDRAWAL, key=f"{1:032}"))
    with pytest.raises(FailedPrecondition, match="too many withdrawals"):
        await queue.change_order(ID, WITHDRAWAL)
    assert queue.consensus.status.last_applied == index


def test_a_full_queue_still_takes_a_withdrawal() -> None:
    queue = Queue()
    queue.put(*map(words.order, range(2, 2 + words.BOUNDS.pending_max)))
    assert isinstance(queue.commit(SHIP), queue_commands.Full)
    assert queue.commit(withdraw()).record.is_withdrawn


@pytest.mark.parametrize("fields", [{"key": "A"}, {"statement": b""}, {"statement": bytes(4_097)}])
async def test_a_malformed_withdrawal_is_refused(fields: dict[str, object]) -> None:
    with pytest.raises(InvalidArgument):
        await Queue().change_order(ID, replace(WITHDRAWAL, **fields))


async def test_a_rejected_order_is_not_found_and_takes_no_withdrawal() -> None:
    queue = Harness()
    position = queue.commit(words.rejection(1)).record.position
    with pytest.raises(NotFound):
        await queue.call("FindOrder", pb.FindOrderRequest(position=position))
    with pytest.raises(FailedPrecondition, match="it is rejected"):
        await queue.change_order(ID, WITHDRAWAL)


def test_links_have_a_pause_and_a_total() -> None:
    queue = Queue()

    def sent_after(*times_ms: int) -> list[str]:
        queue.commit(*(words.change(ID, SendLink(), AT_MS + at_ms) for at_ms in times_ms))
        return queue.send_mail()

    assert sent_after(0, 5 * LINK_PAUSE_MS) == ["link"], "the first one is still waiting"
    assert sent_after(LINK_PAUSE_MS - 1) == []
    assert sum(len(sent_after(turn * LINK_PAUSE_MS)) for turn in range(1, 50)) == LINKS_MAX - 1


def test_an_order_of_the_lab_gets_no_email() -> None:
    queue = Harness()
    queue.put(replace(words.order(1), from_lab=True), delivery=b"sealed")
    queue.execute(ID)
    withdrawal = replace(withdraw(), change=replace(withdraw().change, notify=True))
    assert queue.commit(words.change(ID, SendLink(), AT_MS), withdrawal).record.mails == ()
