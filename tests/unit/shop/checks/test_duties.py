"""Which rules of the table apply to a shop, and whether it meets them."""

from typing import Any

import pytest
from msgspec.structs import replace

from bookstore.shop.books.publishers import BooksByPublisher
from bookstore.shop.checks.duties import DISCLAIMER, TABLE, duties, warnings
from bookstore.shop.errors import UnavailableError
from tests.support.wording import Containing
from utils.domain.delivery import DeliveryOption
from utils.i18n.countries import CODES
from utils.settings.schema import EVERYWHERE, Notice, Publisher, ShopSettings, Stripe, Tax, Texts

COLLECTION = DeliveryOption("Collection", collect=True)
RECLAM = Publisher("Reclam Verlag", "Ditzingen", "info@reclam.example")


def shop(home: str, percent: str = "0", *also_to: str, **fields: Any) -> ShopSettings:
    delivery = (DeliveryOption("Post", (home, *also_to), 300), COLLECTION)
    return ShopSettings(**{"tax": Tax(percent, home_country=home), "delivery": delivery} | fields)


def gaps(settings: ShopSettings, *publishers: str) -> dict[str, str | None]:
    return {duty.rule.check: duty.gap for duty in duties(settings, lambda: BooksByPublisher(publishers))}


def test_the_table_names_only_real_countries() -> None:
    named = {each for rule in TABLE.rules for each in rule.shops_in + rule.customers_in}
    assert named.union(*TABLE.regions.values()) - {*CODES, *TABLE.regions, EVERYWHERE} == set()
    assert len(set(TABLE.regions["EU"])) == 27


@pytest.mark.parametrize(
    ("settings", "checks"),
    [
        (ShopSettings(), "country"),
        (shop("DE"), "tax_number tax_note time_zone texts notice publishers"),
        (shop("DE", "7"), "tax_number time_zone texts notice publishers"),
        (shop("FR"), "time_zone texts notice publishers delivery_price"),
        (shop("FR", "5.5"), "tax_number time_zone texts notice publishers delivery_price"),
        (shop("GB"), "time_zone"),
        (shop("GB", "0", "IE"), "time_zone notice publishers"),
        (shop("JP", tax=Tax("0", {"DE": "7"}, home_country="JP")), "tax_number time_zone"),
        (shop("US", delivery=(DeliveryOption("World"),)), "time_zone notice publishers delivery_price"),
        (shop("AT", delivery=(COLLECTION,)), "time_zone texts notice publishers"),
    ],
)
def test_the_rules_are_those_of_the_shops_country_and_of_its_destinations(settings: ShopSettings, checks: str) -> None:
    assert list(gaps(settings)) == checks.split()


@pytest.mark.parametrize(
    ("home", "source"), [("DE", "UStG § 14(4)"), ("GB", "VAT Regulations 1995"), ("JP", "adviser")]
)
def test_a_missing_tax_number_is_reported_with_the_countrys_own_source(home: str, source: str) -> None:
    duty = duties(shop(home, "10"), lambda: BooksByPublisher(()))[0]
    assert ("no tax number" in duty.warning, source in duty.warning) == (True, True)
    assert gaps(shop(home, tax=Tax("10", number="123")))["tax_number"] == ""


@pytest.mark.parametrize(
    ("home", "zone", "gap"),
    [
        ("DE", "", "Your shop has no time zone."),
        ("DE", "UTC", "The time in UTC is not that of Germany."),
        ("GB", "UTC", "The time in UTC is not that of United Kingdom."),
        ("AT", "Europe/Berlin", ""),
        ("ES", "Atlantic/Canary", ""),
        ("IN", "Asia/Kolkata", ""),
        ("XK", "Europe/Belgrade", ""),
    ],
)
def test_the_time_zone_must_have_the_countrys_time(home: str, zone: str, gap: str) -> None:
    assert gaps(shop(home, time_zone=zone))["time_zone"] == gap


def test_terms_alone_are_not_the_legal_texts() -> None:
    texts = Texts(terms="Ours.", returns="14 days.")
    assert gaps(shop("DE", texts=texts))["texts"] == "Your shop has no legal notice or privacy policy."
    assert gaps(shop("DE", texts=replace(texts, legal_notice="We.", privacy="None.")))["texts"] == ""


def test_a_german_shop_without_tax_must_say_why() -> None:
    found = [gaps(shop("DE", tax=Tax(home_country="DE", note=note)))["tax_note"] for note in ("", "§ 19 UStG")]
    assert found == [Containing("invoices", "no tax", "why"), ""]


def test_only_a_notice_with_an_image_counts() -> None:
    assert [bool(gaps(shop("DE", notice=Notice("a", "b", image)))["notice"]) for image in (b"", b"png")] == [
        True,
        False,
    ]


def test_publishers_without_addresses_are_named_by_their_number_of_books() -> None:
    settings = shop("DE", publishers=(RECLAM,))
    assert gaps(settings, "RECLAM-Verlag")["publishers"] == ""
    found = gaps(settings, "A", "B", "C", "Insel", "insel", "Insel", "Reclam Verlag", "")["publishers"]
    assert found == Containing("no addresses", "Insel; A; B and 1 more", "1 book", "no publisher")


def test_an_unavailable_catalogue_is_never_taken_for_a_met_duty() -> None:
    def fail() -> BooksByPublisher:
        raise UnavailableError("the database is down")

    assert duties(shop("DE"), fail)[-1].is_met is None
    assert "cannot be checked now" in warnings(ShopSettings(), shop("DE", stripe=Stripe()), fail)[-3]


@pytest.mark.parametrize(
    ("terms", "gap"),
    [
        ({}, ""),
        ({"flat_from_cents": 3500, "flat_price_cents": 1}, ""),
        ({"flat_from_cents": 3499, "flat_price_cents": 1}, "“Post” to France costs €0.01 from €34.99."),
        ({"price_cents": 299, "each_further_book_cents": 100}, "“Post” to France costs €2.99."),
        ({"free_from_cents": 10_000}, "“Post” to France is free from €100.00."),
        ({"countries": (), "price_cents": 0}, "“Post” to France is free."),
    ],
)
def test_delivery_to_france_has_a_minimum_price(terms: dict[str, Any], gap: str) -> None:
    option = replace(DeliveryOption("Post", ("FR",), 300), **terms)
    assert gaps(shop("BE", delivery=(DeliveryOption("Post", ("BE",)), COLLECTION, option)))["delivery_price"] == gap


def test_in_another_currency_only_free_delivery_is_too_cheap() -> None:
    shops = (shop("GB", currency="GBP", delivery=(DeliveryOption("Post", (), cents),)) for cents in (0, 260))
    assert [gaps(each)["delivery_price"] for each in shops] == ["“Post” to France is free.", ""]


def test_going_live_warns_of_every_unmet_duty_and_a_later_change_only_of_new_ones() -> None:
    def warned(before: ShopSettings, after: ShopSettings) -> list[str]:
        return [text[:13] for text in warnings(before, after, lambda: BooksByPublisher(()))]

    trial = shop("AT", time_zone="Europe/Vienna")
    live = replace(trial, stripe=Stripe())
    assert warned(ShopSettings(), trial) == warned(live, replace(live, phone="1")) == []
    assert warned(trial, live) == ["Your shop has", "Your checkout", "The counter i", DISCLAIMER[:13]]
    assert "The counter i" not in warned(trial, replace(live, tax=Tax(home_country="BE")))
    assert warned(live, replace(live, tax=Tax("10"))) == ["Your invoices", DISCLAIMER[:13]]
