"""The customers' banks. They ask about payments, charge them back and decide, while the owner works on the orders."""

import itertools
from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from bookstore.shop.rules.record.bill import RefundState
from bookstore.shop.rules.record.disputes import DisputeStatus
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.support.chaos.live.journal import Account, BankCase, Deed
from tests.support.chaos.live.owner import Abandoned, Owner

THINK_S: Final = (0.05, 0.3)
# The share of the steps that continue a case. Most cases last long enough for the shop to hear of each status.
CONTINUE_SHARE: Final = 0.15
_OPENINGS: Final = (DisputeStatus.INQUIRY, DisputeStatus.OPEN) * 2 + (DisputeStatus.RESOLVED, DisputeStatus.BLOCKED)
_DRIFT: Final = (0.92, 1.08)


class Bank(Owner):
    def _work(self) -> None:
        openings = itertools.cycle(_OPENINGS)
        undecided: list[str] = []
        with suppress(Abandoned):
            while not self._closing.wait(self._random.uniform(*THINK_S)):
                is_next = self._random.random() < CONTINUE_SHARE * len(undecided) / 3
                with self._desk.take(self._random, undecided if is_next else ()) as order_id:
                    if order_id is None:
                        continue
                    record, account = self._read(order_id), self._desk.accounts[order_id]
                    if is_next:
                        self._continue(record, account.dispute)
                    elif record.bill.is_paid and record.bill.session_id and account.dispute is None:
                        self._open(record, account, openings)
                        undecided.append(order_id)
                undecided = [it for it in undecided if self._desk.accounts[it].dispute.is_undecided]

    def _open(self, record: ShopRecord, account: Account, openings: Iterator[DisputeStatus]) -> None:
        page, paid = record.bill.session_id, self._paid_at_stripe(record.order_id)
        is_plain = self._has_no_refund(record)
        status = next(openings) if is_plain else self._random.choice((DisputeStatus.INQUIRY, DisputeStatus.OPEN))
        is_converted = is_plain and self._random.random() < 0.5
        share = paid if is_converted or self._random.random() < 0.5 else self._random.randint(1, paid - 1)
        shown = round(share * self._random.uniform(*_DRIFT)) if is_converted else share
        if status in (DisputeStatus.INQUIRY, DisputeStatus.OPEN):
            is_inquiry = status is DisputeStatus.INQUIRY
            dispute_id = self._stripe.dispute(page, shown, is_inquiry=is_inquiry, is_converted=is_converted)
            self._deeds.add(Deed.DISPUTED)
        else:
            case_type = "block" if status is DisputeStatus.BLOCKED else "resolution"
            dispute_id = self._stripe.prevent_dispute(page, case_type, shown, is_converted=is_converted)
            self._deeds.add(Deed.BLOCKED if status is DisputeStatus.BLOCKED else Deed.RESOLVED)
        account.dispute = BankCase(dispute_id, status, share, is_converted)

    def _continue(self, record: ShopRecord, case: BankCase) -> None:
        is_adverse = self._random.random() < 0.75
        if case.status is DisputeStatus.OPEN and is_adverse:
            self._stripe.close_dispute(case.dispute_id, "lost")
            case.status = DisputeStatus.LOST
            self._deeds.add(Deed.LOST_CONVERTED if case.is_converted else Deed.LOST)
        elif is_adverse and (not case.is_converted or self._has_no_refund(record)):
            self._stripe.escalate_inquiry(case.dispute_id)
            case.status = DisputeStatus.OPEN
            self._deeds.add(Deed.ESCALATED)
        else:
            case.drop(self._stripe)

    def _has_no_refund(self, record: ShopRecord) -> bool:
        """After a small refund, nobody could tell whether a converted amount means the payment or its rest."""
        is_requested = any(refund.state is RefundState.REQUESTED for refund in record.bill.refunds)
        return not is_requested and not self._stripe.refunds(record.order_id)
