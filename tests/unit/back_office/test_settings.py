"""The settings pages and the setup guide."""

import io
import re
from typing import Any
from unittest import mock

import pytest
from msgspec.structs import replace

from bookstore.shop.books import catalogue
from bookstore.shop.rules.changes.mail_changes import FinishMail
from bookstore.shop.rules.record.mail import MailState
from bookstore.shop.settings import apply_settings, preview_settings, read_settings
from bookstore.shop.settings_file.form import SECTIONS
from db_node.database_machine import WriteAll
from db_node.remembered_requests import RequestId
from tests.support.back_office.local_office import LocalOffice, Page
from tests.support.order_queue import words
from tests.support.wording import Containing
from tests.unit.shop.example_settings import SHOP, WORDMARK, file_of
from utils.domain.delivery import DeliveryOption
from utils.rpc.errors import Unavailable
from utils.settings import stored
from utils.settings.schema import Notice, OnCollection, Pause, Publisher, ShopSettings, Stripe, Tax

NOT_YET_LIVE = replace(SHOP, stripe=None, prepayment=None, on_collection=None)


def store(office: LocalOffice, settings: ShopSettings) -> None:
    apply_settings(office.shop, preview_settings(office.shop, settings), keep_prices=True)


def save(office: LocalOffice, section: str, typed: dict[str, Any]) -> Page:
    return office.submit(office.get(f"/office/settings/{section}"), "Save", **typed)


@pytest.mark.parametrize("section", SECTIONS)
def test_saving_an_untouched_page_changes_nothing(office: LocalOffice, section: str) -> None:
    store(office, SHOP)
    assert "Saved" in save(office, section, {}).text
    assert read_settings(office.shop) == SHOP


@pytest.mark.parametrize(
    ("world", "undercut"),
    [
        (DeliveryOption("World", (), 900), "Australia"),
        (DeliveryOption("World", (), 2600), "Australia"),
        (DeliveryOption("World", (), 4000, free_from_cents=9000), "United Kingdom, Australia"),
        (DeliveryOption("World", (), 2500, 100), None),
        (DeliveryOption("Air", (), 900), None),
    ],
)
def test_the_owner_is_warned_of_a_worldwide_option_that_undercuts_a_country_s_own(
    office: LocalOffice, world: DeliveryOption, undercut: str | None
) -> None:
    own = DeliveryOption("Inland", ("GB",), 300), DeliveryOption("Air", ("AU",), 2500, 100)
    store(office, ShopSettings(delivery=(world, *own)))
    warning = re.compile(r"can cost less than your own delivery options for (.*?)\.")
    expected = [undercut] if undercut else []
    assert warning.findall(office.get("/office/settings/delivery").text) == expected
    assert warning.findall(save(office, "delivery", {"delivery[1].kind": "others"}).text) == []
    review = save(office, "delivery", {"delivery[1].kind": "elsewhere"}).text
    assert (warning.findall(review), "Nothing is saved yet" in review) == (expected, bool(undercut))


def test_a_logo_is_uploaded_shown_and_removed(office: LocalOffice) -> None:
    page = save(office, "storefront", {"logo_file": (file_of(WORDMARK), "logo.png")})
    assert "Saved Storefront: Logo." in page.text
    assert read_settings(office.shop).logo_size == (600, 150)
    (shown,) = re.findall(r'class="shop-logo" src="(.*?)"', page.html)
    assert office.client.get(shown).data == read_settings(office.shop).logo
    assert "Your current logo" not in office.submit(page, "Save", remove_logo="on").html
    assert read_settings(office.shop) == ShopSettings()


def test_a_refused_logo_keeps_the_old_one_and_what_was_typed(office: LocalOffice) -> None:
    store(office, SHOP)
    page = save(office, "storefront", {"logo_file": (io.BytesIO(b"<svg/>"), "logo.svg"), "welcome": "<b>Hello"})
    assert 'id="logo_file-error">The file has the format SVG: save the logo as PNG, JPEG or WebP.' in page.html
    assert (page.status, page.value("welcome"), read_settings(office.shop)) == (422, "<b>Hello", SHOP)


def test_an_upload_survives_an_error_in_another_field(office: LocalOffice) -> None:
    store(office, SHOP)
    typed = {"logo_file": (file_of(WORDMARK), "logo.png"), "remove_logo": "on", "featured": "<i>Emma"}
    page = save(office, "storefront", typed)
    assert 'id="featured-error">No book is called “&lt;i&gt;Emma”.' in page.html
    office.submit(page, "Save", featured="")
    assert read_settings(office.shop).logo_size == (600, 150)


def test_a_stale_form_keeps_a_newer_logo(office: LocalOffice) -> None:
    stale = office.get("/office/settings/storefront")
    store(office, ShopSettings(logo=SHOP.logo))
    office.submit(office.submit(stale, "Save", welcome="Hello"), "Replace the newer settings")
    assert read_settings(office.shop) == ShopSettings(logo=SHOP.logo, welcome="Hello")


def test_a_notice_is_uploaded_with_its_text_and_removed(office: LocalOffice) -> None:
    page = save(office, "policies", {"notice_file": (file_of(WORDMARK), "notice.png"), "notice.title": "Guarantee"})
    assert "“Text of the notice” is missing" in page.text
    page = office.submit(page, "Save", **{"notice.text": "Two years."})
    notice = read_settings(office.shop).notice
    (shown,) = re.findall(r'class="shop-notice" src="(.*?)"', page.html)
    assert (notice.image_size, office.client.get(shown).data) == (WORDMARK.size, notice.image)
    office.submit(page, "Save", remove_notice="on")
    assert read_settings(office.shop).notice == Notice("Guarantee", "Two years.")


def test_the_publishers_form_shows_a_few_and_keeps_the_others(office: LocalOffice) -> None:
    known = tuple(Publisher(f"Press {number:02}", "Here", "a@b.example") for number in range(25))
    store(office, ShopSettings(publishers=known))
    catalogue.add_book(office.shop, "Emma", price="1", copies="1", publisher="S. <Fischer>")
    page = office.get("/office/settings/publishers")
    assert re.search("6 more are not shown.* S. <Fischer> · 1 book", page.text)
    page = office.submit(page, "Save", **{"publishers[1].address": "Frankfurt"})
    assert 'id="publishers[1].contact-error">“Email or web address” is missing.' in page.html
    page = office.submit(page, "Save", **{"publishers[1].contact": "www.fischer.example/kontakt"})
    assert "Saved Publishers: Addresses of S. <Fischer>." in page.text
    found = office.get("/office/settings/publishers?q=press+24")
    office.submit(found, "Save", **{"publishers[1].address": "", "publishers[1].contact": ""})
    added = Publisher("S. <Fischer>", "Frankfurt", "https://www.fischer.example/kontakt")
    assert read_settings(office.shop).publishers == (*known[:24], added)


def test_featured_books_are_shown_by_title_where_it_identifies_them(office: LocalOffice) -> None:
    titles = {"E-1": "Emma", "E-2": "Emma", "K-1": "Kim", "W-1": "Walden"}
    ids = [
        catalogue.add_book(office.shop, title, price="1", copies="1", sku=sku).book_id for sku, title in titles.items()
    ]
    save(office, "storefront", {"featured": "E-2\r\n\r\nK-1\r\nWalden"})
    catalogue.remove_book(office.shop, "Walden")
    page = save(office, "storefront", {"welcome": "Hello"})
    assert page.value("featured").split() == [ids[1], "Kim", ids[3]]
    assert read_settings(office.shop) == ShopSettings(welcome="Hello", featured=tuple(ids[1:]))


def test_the_language_is_chosen_from_a_list_that_has_the_current_one(office: LocalOffice) -> None:
    store(office, replace(SHOP, locale="sr-Latn-RS"))
    html = office.get("/office/settings/details").html
    assert '<option value="de-AT">German (Austria)</option>' in html
    assert '<option value="sr-Latn-RS" selected>Serbian (Latin, Serbia)</option>' in html


def test_the_back_office_of_a_live_french_shop_is_all_english_and_has_no_lab(office: LocalOffice) -> None:
    assert "Lab tests" in office.get("/office/orders/").text
    store(office, replace(SHOP, locale="fr-FR", address="Lyon\nFrance", tax=Tax("0"), on_collection=OnCollection()))
    office.queue.paid_order()
    text = office.get("/office/orders/").text
    assert ("17 Mar 2030" in text, "Lab tests" in text) == (True, False)
    assert "not a certified till" in office.get("/office/counter/").text


def test_a_language_without_a_translation_is_explained_where_it_is_set(office: LocalOffice) -> None:
    store(office, SHOP)
    text = save(office, "details", {"locale": "et"}).text
    assert text == Containing("no Estonian translation", "English")
    assert "they are model-translated" in text


def test_a_form_that_is_sent_twice_adds_one_delivery_option(office: LocalOffice) -> None:
    page = office.get("/office/settings/delivery")
    for _ in range(2):
        office.submit(page, "Save", **{"delivery[4].name": "Bicycle", "delivery[4].countries": "Estonia"})
    assert read_settings(office.shop).delivery[3:] == (DeliveryOption("Bicycle", ("EE",)),)
    assert office.activity() == ["Saved Currency and delivery: Delivery option 4."]


def test_an_error_stands_beside_its_field_and_keeps_what_was_typed(office: LocalOffice) -> None:
    page = save(office, "delivery", {"delivery[4].name": "<b>Bicycle", "delivery[2].price": "-1"})
    assert page.status == 422
    assert 'id="delivery[2].price-error">“Price” must not be negative.' in page.html
    assert (page.value("delivery[4].name"), page.value("delivery[2].price")) == ("<b>Bicycle", "-1")
    assert read_settings(office.shop) == ShopSettings()


def test_a_stale_form_replaces_newer_settings_only_after_showing_them(office: LocalOffice) -> None:
    stale = office.get("/office/settings/details")
    save(office, "details", {"phone": "555 0100"})
    refused = office.submit(stale, "Save", name="Lantern Books")
    assert refused.status == 409
    assert "Phone 555 0100 –" in refused.text
    assert office.submit(refused, "Save").status == 409

    save(office, "details", {"phone": "555 0199"})
    refused = office.submit(refused, "Replace the newer settings")
    assert read_settings(office.shop) == ShopSettings(phone="555 0199")
    office.submit(refused, "Replace the newer settings")
    assert read_settings(office.shop) == ShopSettings(name="Lantern Books")


def test_a_form_keeps_a_newer_change_to_another_section(office: LocalOffice) -> None:
    page = office.get("/office/settings/details")
    save(office, "tax", {"tax.percent": "7"})
    office.submit(page, "Save", name="Lantern Books")
    settings = read_settings(office.shop)
    assert (settings.name, settings.tax.percent) == ("Lantern Books", "7")


def test_a_rate_for_the_rest_of_the_world_asks_for_the_home_country(office: LocalOffice) -> None:
    page = save(office, "tax", {"tax.percent": "20", "tax.number": "VAT GB123", "tax.by_country.*": "0"})
    assert 'id="tax.home_country-error">Choose your home country' in page.html
    office.submit(page, "Save", **{"tax.home_country": "GB"})
    assert read_settings(office.shop).tax == Tax("20", {"*": "0"}, "VAT GB123", "GB")
    save(office, "tax", {"tax.by_country.*": ""})
    assert read_settings(office.shop).tax == Tax("20", {}, "VAT GB123", "GB")


def test_the_owner_is_reminded_of_a_pause_until_it_ends(office: LocalOffice) -> None:
    store(office, SHOP)
    save(office, "pause", {"pause.active": "True", "pause.message": "Back on Monday."})
    assert "Online orders are paused. Take orders again" in office.get("/office/").text
    save(office, "pause", {"pause.active": None})
    assert "Online orders are paused." not in office.get("/office/").text
    assert read_settings(office.shop) == replace(SHOP, pause=Pause(message="Back on Monday."))
    assert set(office.activity()) == {"Paused online orders.", "Your shop takes online orders again."}


def test_a_new_currency_shows_what_becomes_of_a_price_before_it_is_saved(office: LocalOffice) -> None:
    catalogue.add_book(office.shop, "Emma", price="12.50", copies="3")
    page = save(office, "delivery", {"currency": "GBP"})
    assert "Emma: €12.50 becomes £12.50" in page.text
    assert read_settings(office.shop).currency == "EUR"
    office.submit(page, "Confirm and save")
    assert read_settings(office.shop).currency == "GBP"


def test_a_shop_that_cannot_go_live_is_told_what_it_lacks_and_where(office: LocalOffice) -> None:
    text = save(office, "payments", {"payment.stripe": "on"}).text
    assert text == Containing("“Postal address” is missing", "Shop details")
    assert text == Containing("“Terms of sale” is missing", "Policies")


@pytest.mark.parametrize("has_key", [True, False])
def test_going_live_is_confirmed_with_what_is_still_to_do(office: LocalOffice, *, has_key: bool) -> None:
    store(office, NOT_YET_LIVE)
    office.shop.provider = mock.AsyncMock()
    office.shop.provider.CheckProvider.side_effect = None if has_key else Unavailable("no key")
    page = save(office, "payments", {"payment.stripe": "on"})
    assert "Still to do: take a backup." in page.text
    assert re.search("Your invoices have no tax number.* Source: VAT Regulations 1995.* not legal advice", page.text)
    assert ("cannot pay by card yet. no key" in page.text) != has_key
    assert office.shop.provider.CheckProvider.call_args.args[0].with_page
    assert not read_settings(office.shop).is_live

    assert "Your shop is live." in office.submit(page, "Go live").text
    assert read_settings(office.shop).stripe == Stripe()
    assert office.queue.record(office.queue.order("card")).is_test


def test_going_live_needs_a_tax_rate_which_saving_the_tax_form_does_not_invent(office: LocalOffice) -> None:
    store(office, replace(NOT_YET_LIVE, tax=Tax()))
    save(office, "tax", {"tax.number": "DE123"})
    transfer = {
        "payment.prepayment": "on",
        "payment.prepayment.account_holder": "Ada",
        "payment.prepayment.account": "1",
    }
    assert save(office, "payments", transfer).text == Containing("“Standard rate (%)” is missing", "See Tax.")
    save(office, "tax", {"tax.percent": "0"})
    assert "Your shop is live." in office.submit(save(office, "payments", transfer), "Go live").text


def test_a_shop_without_a_payment_method_stays_live(office: LocalOffice) -> None:
    store(office, replace(NOT_YET_LIVE, stripe=Stripe()))
    review = save(office, "payments", {"payment.stripe": None})
    assert "takes no online orders" in review.text
    saved = office.submit(review, "Confirm and save")
    assert "has no payment method, so it takes no online orders" in office.get("/office/").text
    assert "test mode" not in saved.text
    assert office.post("/office/settings/test-mode", confirm="Heron & Quill").status in (404, 405)
    assert read_settings(office.shop).is_live


def test_saving_again_completes_a_change_that_the_queue_did_not_confirm(office: LocalOffice) -> None:
    store(office, replace(NOT_YET_LIVE, stripe=Stripe()))
    office.queue.lose = "SetLive"
    page = save(office, "details", {"name": "Lantern Books"})
    assert (page.status, page.value("name")) == (503, "Lantern Books")
    assert "Saved Shop details" in office.submit(page, "Save").text
    assert read_settings(office.shop).name == "Lantern Books"


def test_damaged_settings_can_be_entered_again(office: LocalOffice) -> None:
    office.database.apply(WriteAll({stored.HEADER_KEY: "{"}, RequestId("another command", 1)))
    page = save(office, "details", {"name": "Lantern Books"})
    assert "All other settings return to their defaults" in page.text
    office.submit(page, "Confirm and save")
    assert read_settings(office.shop) == ShopSettings(name="Lantern Books")


def test_the_setup_guide_follows_the_facts(office: LocalOffice) -> None:
    def guide() -> str:
        return office.get("/office/settings/").text

    assert "0 of 8 steps done" in guide()
    store(office, NOT_YET_LIVE)
    catalogue.add_book(office.shop, "Emma", price="12.50", copies="3", publisher="S. Fischer")
    record = office.queue.record(office.queue.order("card", notify=True))
    assert "9 of 12 steps done" in guide()
    office.queue.harness.commit(words.change(record.order_id, FinishMail(0, MailState.SENT)))
    assert "10 of 12 steps done" in guide()
    with mock.patch("bookstore.shop.checks.health.last_backup_ms", return_value=1):
        store(office, SHOP)
        assert re.search("Your shop is live.* 11 of 12 steps done.* no tax number", guide())
        assert "fails 1 check of the rules for online shops" in office.get("/office/").text
        store(office, replace(SHOP, tax=replace(SHOP.tax, number="GB123")))
        assert ("steps done" in guide(), "rules for online shops" in office.get("/office/").text) == (False, False)
        assert "12 of 12 steps done" in office.get("/office/settings/?guide=1").text
    office.queue.lose = "ListOrders"
    assert "Cannot check now" in guide()
