"""A bug in a rule refuses one change. In the log, that change would crash every node at every start."""

import asyncio

import pytest
from msgspec import ValidationError
from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import commands, ledger_state, mail_rules, open_work
from bookstore.shop.extensions.order_queue.mail.mail_expiry import WAIT_S_MAX
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.changes.customer import GiveUp
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.support.order_queue import words
from tests.support.order_queue.billing import FIRST, OPENED, PAID, Queue
from utils.rpc.errors import Internal
from utils.storage.format_levels import FLOOR_LEVEL

REFUND = events.Refund(events.WHOLE, "ada", "Lost.", restock=True)


def two_orders() -> Queue:
    queue = Queue(*(replace(words.billed(number), notify=True) for number in (1, 2)))
    queue.commit(commands.ClosePeriod(1))
    return queue


def break_for_first_order(patch: pytest.MonkeyPatch, module: object = mail_rules, name: str = "_caused") -> None:
    rule = getattr(module, name)

    def broken(record: ShopRecord, *rest: object) -> object:
        if record.order_id == FIRST:
            raise KeyError("a bug")
        return rule(record, *rest)

    patch.setattr(module, name, broken)


@pytest.mark.parametrize("is_evicted", [False, True])
@pytest.mark.parametrize(
    ("module", "rule"), [(mail_rules, "_caused"), (ledger_state, "posted"), (open_work, "_next_mails")]
)
async def test_a_bug_in_a_derived_rule_refuses_only_that_change(module: object, rule: str, is_evicted: bool) -> None:
    queue = two_orders()
    queue.happen(OPENED, PAID)
    if is_evicted:
        queue.archive.records[FIRST] = queue.record
        queue.commit(commands.Adopt(records=(), evicted_ids=(FIRST,)))
    queue.consensus.apply(queue.machine.activation(FLOOR_LEVEL))
    before = queue.machine.snapshot()
    with pytest.MonkeyPatch.context() as patch:
        break_for_first_order(patch, module, rule)
        with pytest.raises(Internal, match="was not changed"):
            await queue.change(REFUND)
        assert not queue.consensus.commands
        assert queue.machine.snapshot() == before
        other = await queue.change_order(words.order_id(2), GiveUp())
        assert other.bill.closing
    assert (await queue.change(REFUND)).bill.refunds


async def test_a_step_whose_report_meets_a_bug_is_handed_out_again(monkeypatch: pytest.MonkeyPatch) -> None:
    queue = Queue(replace(words.billed(1), notify=True))
    break_for_first_order(monkeypatch)
    await queue.next_step()
    await queue.report("open", OPENED)
    assert await queue.next_step() == (0.5, "open")
    # Nobody would repeat an event of the provider, so its report must not pass for a success.
    with pytest.raises(Internal):
        await queue.report("", OPENED)


async def test_email_that_cannot_expire_does_not_block_the_outbox(monkeypatch: pytest.MonkeyPatch) -> None:
    queue = Queue(*(replace(words.order(number), notify=True) for number in (1, 2)))
    await queue.waiting_mail()
    break_for_first_order(monkeypatch)
    await asyncio.sleep(WAIT_S_MAX + 1)
    await queue.waiting_mail()
    assert list(queue.machine.work.next_mails) == [FIRST]


@pytest.mark.parametrize("flat_pages_max", [-1, 100], ids=["paged", "flat"])
def test_a_snapshot_with_an_unreadable_order_fails_its_check(
    flat_pages_max: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("order_queue.machine._FLAT_PAGES_MAX", flat_pages_max)
    machine = two_orders().machine
    machine.check_snapshot(machine.capture()())
    machine.rewrite_completed(lambda record: replace(record, confirmation_code=None))
    with pytest.raises(ValidationError, match="confirmation_code"):
        machine.check_snapshot(machine.capture()())
