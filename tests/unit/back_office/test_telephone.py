"""Tests the form for a telephone order."""

import re

import pytest
from msgspec.structs import replace

from bookstore.shop.rules.accounts.ledger import country_of, is_simulated
from bookstore.shop.rules.record.mail import MailKind
from bookstore.shop.rules.record.order_states import Transition
from tests.support.back_office.local_office import LocalOffice, Page
from tests.support.back_office.selling import LIVE, website_sells_first
from tests.support.back_office.stocking import HOBBIT, add
from tests.support.bookstore.local_executors import LocalExecutors
from tests.support.wording import Containing
from tests.unit.shop.example_settings import store
from utils.domain.delivery import DeliveryOption
from utils.settings.schema import Pause

ADA = {"name": "Ada", "contact": "ada@example.com"}
ADDRESS = {"street": "1 Main St", "city": "Austin", "zip": "78701", "country": "USA"}
PARCEL = ADA | ADDRESS | {"delivery": "Post", "payment": "prepayment"}


@pytest.fixture
def form(office: LocalOffice, executors: LocalExecutors) -> Page:
    """The form with one copy of a book, in a live shop whose online orders are paused."""
    store(office.shop, replace(LIVE, delivery=(DeliveryOption("Post", ("US",), 300),), pause=Pause(active=True)))
    add(office.shop, isbn=HOBBIT)
    return office.submit(office.get("/office/telephone"), "Add book", code=HOBBIT)


def test_a_parcel_is_ordered_once_at_the_shown_total(
    office: LocalOffice, form: Page, executors: LocalExecutors
) -> None:
    form = office.submit(office.submit(form, "Add book", code="kel", **PARCEL), "Add Kelp,")
    form = office.submit(form, "Show total")
    assert "Total €28.00 Books €25.00 Delivery €3.00 Includes 0 % tax" in form.text
    assert "total has changed to €25.00" in office.submit(form, "Place order", delivery="Collection in the shop").text
    office.queue.lose = "EnterOrder"
    page = office.submit(office.submit(form, "Place order"), "Try again")
    assert re.search("Entered telephone order.*1 Main St", page.text)
    (record,) = executors.records
    assert (country_of(record), record.mails[0].kind) == ("US", MailKind.INSTRUCTIONS)
    assert office.shop.require_customers().was_placed_by(record, ADA["contact"])


def test_an_order_is_placed_only_in_the_shown_currency(
    office: LocalOffice, form: Page, executors: LocalExecutors
) -> None:
    form = office.submit(form, "Show total", name="Ada", contact="020 7946 0000")
    store(office.shop, replace(LIVE, currency="JPY"))
    assert "total has changed to ¥1,250" in office.submit(form, "Place order").text
    assert not executors.records


def test_a_territory_with_its_own_price_must_be_named(office: LocalOffice, form: Page) -> None:
    options = DeliveryOption("Post", ("US",), 300), DeliveryOption("Post", ("PR",), 900)
    store(office.shop, replace(LIVE, delivery=options))
    assert "belongs to Puerto Rico" in office.submit(form, "Show total", **PARCEL | {"zip": "00901"}).text


def test_a_collection_needs_no_address(office: LocalOffice, form: Page, executors: LocalExecutors) -> None:
    office.submit(office.submit(form, "Show total", name="Ada", contact="020 7946 0000"), "Place order")
    assert [(it.allows(Transition.MARK_READY), country_of(it)) for it in executors.records] == [(True, "shop")]


def test_a_shop_that_is_not_live_only_practises(office: LocalOffice, executors: LocalExecutors) -> None:
    add(office.shop, isbn=HOBBIT)
    form = office.submit(office.get("/office/telephone"), "Add book", code=HOBBIT)
    form = office.submit(form, "Show total", **PARCEL | {"delivery": "Standard"})
    assert "this order is for practice" in form.text
    assert office.submit(form, "Place order").status == 200
    assert [(is_simulated(it), it.mails) for it in executors.records] == [(True, ())]


@pytest.mark.parametrize(
    "wrong",
    [
        {"name": "", "contact": "ada@", "street": "", "zip": "7", "payment": "onCollection"},
        {"name": "A" * 501, "city": "Aus\x07tin", "country": "Narnia", "payment": "stripe"},
        {"delivery": "Pigeon"},
    ],
)
def test_all_mistakes_are_marked_together(office: LocalOffice, form: Page, wrong: dict[str, str]) -> None:
    wrong = wrong | {f"copies-{form.value('book')}": "two"}
    page = office.submit(form, "Show total", **PARCEL | wrong)
    assert set(re.findall(r'name="([^"]+)"[^>]*aria-invalid', page.html)) == wrong.keys()


def test_a_country_must_be_served_and_a_book_ordered(office: LocalOffice, form: Page) -> None:
    page = office.submit(office.submit(form, "Remove Kelp"), "Show total", **PARCEL | {"country": "Germany"})
    assert page.text == Containing("does not serve the country", "at least one book")


def test_a_rejected_order_can_be_corrected(office: LocalOffice, form: Page) -> None:
    field = f"copies-{form.value('book')}"
    assert "Only 5 of 6 copies" in office.submit(form, "Show total", **ADA, **{field: "6"}).text
    page = office.submit(form, "Show total", **ADA, **{field: "5"})
    with website_sells_first(office):
        page = office.submit(page, "Place order")
    assert "Nothing was ordered. Only 4 of 5 copies" in page.text
    page = office.submit(office.submit(page, "Show total", **{field: "4"}), "Place order")
    assert "Entered telephone order" in page.text
