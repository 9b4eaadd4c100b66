"""The back office writes every amount by the shop's locale."""

import re

import pytest
from msgspec.structs import replace

from bookstore.shop.owner_money import with_amounts
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.record.disputes import DisputeState
from tests.support.back_office.local_office import LocalOffice
from tests.support.back_office.selling import LIVE
from tests.unit.shop.example_settings import store


def test_notices_problems_refusals_and_the_history_follow_the_locale(office: LocalOffice) -> None:
    store(office.shop, replace(LIVE, locale="de"))
    disputed, short, paid = office.queue.paid_order(), office.queue.order(), office.queue.paid_order()
    office.queue.happens(disputed, events.Disputed("du_1", DisputeState.OPEN, 2_790))
    office.queue.happens(short, events.Received(1_000))
    form = office.get(f"/office/orders/{paid}/refund")
    refused = office.submit(form, "Refund", extent="part", amount="99", reason="Torn.")
    assert "only 27,90 £ of its payment is left" in refused.text
    for page in (office.get("/office/"), office.get(f"/office/orders/{disputed}")):
        assert "27,90 £" in page.text
        assert not re.search(r"\d\.\d\d GBP|£\d", page.text)
    assert "£27.90" in office.queue.output("show", paid)
    too_much = ("refund", paid, "--amount", "99", "--reason", "Torn.")
    for command in (("show", disputed), ("list", "--attention"), ("release", disputed), too_much):
        printed = "".join(office.queue.run(*command))
        assert re.search(r"(disputes|only) £27\.90", printed), printed


@pytest.mark.parametrize(
    ("stored", "shown"),
    [
        ("68.49 EUR, not -0.50 EUR.", "€68.49, not -€0.50."),
        ("1250 JPY or 1.250 KWD", "¥1,250 or KWD1.250"),
        ("20.00 VAT, 10 TOP and 1,250.00 EUR", "20.00 VAT, 10 TOP and 1,250.00 EUR"),
    ],
)
def test_only_the_amounts_of_a_stored_text_are_rewritten(stored: str, shown: str) -> None:
    assert with_amounts(stored) == shown
