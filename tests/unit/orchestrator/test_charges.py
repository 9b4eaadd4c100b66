"""Tests which delivery option and address a request gets, and what it then costs."""

from typing import Any

import pytest
from msgspec.structs import replace

from orchestrator.api.checkout_check import check_checkout
from orchestrator.api.schemas import parse_checkout
from orchestrator.model.problems import NotOffered
from tests.support.orchestrator.fakes import body
from utils.domain.amounts import Amounts
from utils.domain.delivery import DeliveryOption
from utils.domain.order import Address, PricedItem
from utils.settings.charges import charges_for
from utils.settings.schema import OnCollection, Prepayment, ShopSettings, Tax

COLLECTION = DeliveryOption("Collection", collect=True)
HOME = DeliveryOption("Standard", ("GB",), 290, 50, free_from_cents=4000)
EUROPE = DeliveryOption("Standard", ("DE", "FR"), 750, 200)
FLAT = DeliveryOption("Standard", ("FR",), 300, 100, 10_000, flat_from_cents=3500, flat_price_cents=1)
WORLD = DeliveryOption("Standard", (), 1500)
COURIER = DeliveryOption("宅配便", ("JP",), 900)
SETTINGS = ShopSettings(
    currency="GBP",
    tax=Tax("20", {"DE": "7", "FR": "5.5"}),
    delivery=(COLLECTION, HOME, EUROPE, COURIER),
    prepayment=Prepayment("Quay Books", "GB82WEST12345698765432"),
    on_collection=OnCollection(),
)
BERLIN = {"street": "Torstraße 1", "city": "Berlin", "zip": "10119", "country": "Deutschland"}


def request(country: str = "UK", **changes: Any) -> dict[str, Any]:
    usual = {"paymentMethod": "prepayment", "shippingMethod": "", "billingAddress": {"country": country}}
    return body(**usual | changes)


@pytest.mark.parametrize(
    ("quantity", "price_cents", "option", "country", "expected"),
    [
        (1, 1000, HOME, "GB", Amounts(290, 1290, 215, "20")),
        (3, 1333, HOME, "GB", Amounts(390, 4389, 732, "20")),
        (4, 1000, HOME, "GB", Amounts(0, 4000, 667, "20")),
        (2, 1000, EUROPE, "DE", Amounts(950, 2950, 193, "7")),
        (1, 305, EUROPE, "FR", Amounts(750, 1055, 55, "5.5")),
        (2, 1749, FLAT, "FR", Amounts(400, 3898, 203, "5.5")),
        (2, 1750, FLAT, "FR", Amounts(1, 3501, 183, "5.5")),
        (2, 5000, FLAT, "FR", Amounts(0, 10_000, 521, "5.5")),
        # The tax is exactly 2.5 cents.
        (1, 15, COLLECTION, "DE", Amounts(0, 15, 3, "20")),
    ],
)
def test_the_total_includes_delivery_and_tax(
    quantity: int, price_cents: int, option: DeliveryOption, country: str, expected: Amounts
) -> None:
    assert charges_for([PricedItem("Kelp", quantity, price_cents)], option, country, SETTINGS) == expected


@pytest.mark.parametrize(
    ("option", "country", "percent"),
    [(WORLD, "US", "0"), (EUROPE, "DE", "7"), (HOME, "GB", "20"), (COLLECTION, "US", "20"), (WORLD, "", "20")],
)
def test_the_rest_of_the_world_is_every_foreign_destination_without_a_rate(
    option: DeliveryOption, country: str, percent: str
) -> None:
    settings = ShopSettings(tax=Tax("20", {"DE": "7", "*": "0"}, home_country="GB"))
    assert charges_for([PricedItem("Kelp", 1, 1000)], option, country, settings).tax_percent == percent


def test_only_a_shop_without_any_tax_stores_no_rate() -> None:
    items = [PricedItem("Kelp", 1, 1000)]
    assert charges_for(items, HOME, "GB", ShopSettings()).tax_percent == ""
    assert charges_for(items, HOME, "GB", ShopSettings(tax=Tax("0", {"DE": "7"}))).tax_percent == "0"


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        (request("United Kingdom"), HOME),
        (request("de", shippingMethod=" STANDARD "), EUROPE),
        (request("日本"), COURIER),
        (request("Japan", shippingMethod="宅配 便"), COURIER),
        (request("", shippingMethod="collection"), COLLECTION),
        (request("New Zealand", paymentMethod="onCollection"), COLLECTION),
    ],
)
def test_the_name_and_the_country_choose_the_option(given: dict[str, Any], expected: DeliveryOption) -> None:
    assert parse_checkout(given, SETTINGS).option == expected


@pytest.mark.parametrize(
    ("country", "name", "cents"), [("AU", "", 2500), ("GB", "", 300), ("JP", "", 900), ("AU", "World", 900)]
)
def test_a_country_gets_its_own_option_unless_a_worldwide_one_is_named(country: str, name: str, cents: int) -> None:
    own = DeliveryOption("Inland", ("GB",), 300), DeliveryOption("Air", ("AU",), 2500)
    settings = replace(SETTINGS, delivery=(DeliveryOption("World", (), 900), *own))
    assert parse_checkout(request(country, shippingMethod=name), settings).option.price_cents == cents


def test_an_option_without_countries_serves_the_rest_of_the_known_world() -> None:
    settings = replace(SETTINGS, delivery=(WORLD, HOME))
    assert [parse_checkout(request(country), settings).option for country in ("GB", "NZ")] == [HOME, WORLD]
    with pytest.raises(NotOffered, match="do not recognise"):
        parse_checkout(request("Narnia"), settings)


def test_a_shop_without_settings_leaves_the_country_to_verification() -> None:
    for settings in (ShopSettings(), ShopSettings(url="https://from-shop-url.example")):
        assert parse_checkout(request("Narnia", paymentMethod="card"), settings).shipping_method == "Standard"


@pytest.mark.parametrize(
    ("given", "code", "field", "words"),
    [
        (request("New Zealand"), "country_not_served", "/billingAddress/country", "do not deliver"),
        (request(shippingAddress={"country": "NZ"}), "country_not_served", "/shippingAddress/country", "do not"),
        (request("Japan", shippingMethod="Standard"), "country_not_served", "/billingAddress/country", "of: 宅配便."),
        (request(""), "country_unknown", "/billingAddress/country", "missing"),
        (request(shippingMethod="Express"), "field_invalid", "/shippingMethod", "Collection, Standard, 宅配便"),
        (request(paymentMethod="card"), "field_invalid", "/paymentMethod", "of: prepayment, onCollection"),
        (request(paymentMethod="stripe"), "field_invalid", "/paymentMethod", "of: prepayment, onCollection"),
        (body(), "field_invalid", "/paymentMethod", "of: prepayment, onCollection"),
        (
            request(paymentMethod="onCollection", shippingMethod="Standard"),
            "collection_required",
            "/paymentMethod",
            "collect the books",
        ),
    ],
)
def test_what_the_shop_does_not_offer_is_refused(given: dict[str, Any], code: str, field: str, words: str) -> None:
    with pytest.raises(NotOffered, match=words) as refused:
        parse_checkout(given, SETTINGS)
    assert [(reason.code, reason.field) for reason in refused.value.reasons] == [(code, field)]


def test_a_demonstration_shop_refuses_real_methods() -> None:
    with pytest.raises(NotOffered, match=r"one of: card, bankTransfer$"):
        parse_checkout(request())


def test_a_gift_goes_to_the_shipping_address_at_that_country_s_price() -> None:
    parsed = parse_checkout(
        request(shippingAddress={"name": "Emmy Noether", "street2": "c/o Weyl", **BERLIN}), SETTINGS
    )
    assert parsed.delivery.address.street2 == "c/o Weyl"
    assert (parsed.delivery.recipient, parsed.delivery.address.city) == ("Emmy Noether", "Berlin")
    assert parsed.delivery.billing_address == parsed.billing_address == Address("", "", "", "", "UK")
    assert (parsed.option, parsed.country) == (EUROPE, "DE")


@pytest.mark.parametrize(
    "addresses",
    [
        {"billingAddress": BERLIN},
        {"billingAddress": BERLIN, "shippingAddress": {"name": "", "street": " ", "country": ""}},
        {"billingAddress": BERLIN, "shippingAddress": BERLIN},
        {"billingAddress": {}, "shippingAddress": BERLIN},
    ],
)
def test_a_single_address_serves_for_both(addresses: dict[str, Any]) -> None:
    parsed = parse_checkout(request(**addresses), SETTINGS)
    assert (parsed.billing_address.city, parsed.delivery.address.city) == ("Berlin", "Berlin")
    assert (parsed.delivery.recipient, parsed.delivery.billing_address) == ("", None)


def test_collection_keeps_no_shipping_address() -> None:
    delivery = parse_checkout(request(shippingMethod="Collection", shippingAddress=BERLIN), SETTINGS).delivery
    assert (delivery.collect, delivery.address.country, delivery.billing_address) == (True, "UK", None)


def parcel(country: str, postal_code: str, **changes: Any) -> dict[str, Any]:
    return request(billingAddress=BERLIN | {"country": country, "zip": postal_code}, **changes)


@pytest.mark.parametrize("difference", ["delivery", "tax"])
@pytest.mark.parametrize(
    ("country", "postal_code", "territory", "name"),
    [
        ("FR", "97400", "RE", "Réunion"),
        ("FR", "F-97 400", "RE", "Réunion"),
        ("FR", "97110", "GP", "Guadeloupe"),
        ("FR", "97150", "MF", "St. Martin"),
        ("FR", "98000", "MC", "Monaco"),
        ("FR", "98800", "NC", "New Caledonia"),
        ("GB", "je2 3ab", "JE", "Jersey"),
        ("FI", "22100", "AX", "Åland"),
        ("DK", "3900", "GL", "Greenland"),
        ("NO", "9170", "SJ", "Svalbard"),
        ("IT", "47890", "SM", "San Marino"),
        ("CH", "9490", "LI", "Liechtenstein"),
        ("US", "00901-1234", "PR", "Puerto Rico"),
    ],
)
def test_a_territory_with_its_own_charges_must_be_named(
    country: str, postal_code: str, territory: str, name: str, difference: str
) -> None:
    if difference == "tax":
        settings = replace(SETTINGS, delivery=(WORLD,), tax=Tax("20", {territory: "2.1"}))
    else:
        settings = replace(SETTINGS, delivery=(WORLD, DeliveryOption("Standard", (territory,), 2500)), tax=Tax("20"))
    with pytest.raises(NotOffered, match=name):
        parse_checkout(parcel(country, postal_code), settings)
    [reason] = check_checkout(parcel(country, postal_code), settings)
    assert (reason.field, name in reason.message) == ("/billingAddress/zip", True)
    assert not check_checkout(parcel(territory, postal_code), settings)


OVERSEAS = DeliveryOption("Standard", ("RE",), 2500)


@pytest.mark.parametrize(
    ("given", "delivery"),
    [
        (parcel("FR", "75001"), (EUROPE, OVERSEAS)),
        (parcel("FR", "97400"), (EUROPE,)),
        (parcel("FR", "97400"), (DeliveryOption("Standard", ("FR", "RE"), 750),)),
        (parcel("FR", "97400", shippingAddress=BERLIN), (EUROPE, OVERSEAS)),
        (parcel("FR", "97400", shippingMethod="Collection"), (COLLECTION, EUROPE, OVERSEAS)),
    ],
    ids=["the mainland", "unknown to the shop", "the same charges", "only the billing address", "collected"],
)
def test_a_territory_need_not_be_named_if_it_changes_no_charge(
    given: dict[str, Any], delivery: tuple[DeliveryOption, ...]
) -> None:
    assert not check_checkout(given, replace(SETTINGS, delivery=delivery, tax=Tax("20")))


def test_the_form_names_the_country_of_a_foreign_postal_code_in_the_shops_language() -> None:
    [reason] = check_checkout(parcel("DE", "I-00184"), replace(SETTINGS, locale="de-DE"))
    assert "Italien" in reason.message


@pytest.mark.parametrize(
    "pasted",
    ["+49 30 123456\ufe0d", "+49\ufe0f 30\u034f 123456", "\u3164+49 30 123456\U000e0001", "+49 30 123456\ufe0f\u20e3"],
)
def test_invisible_characters_in_a_pasted_phone_number_are_dropped(pasted: str) -> None:
    given = parcel("DE", "10119", user={"name": "Ann Reed", "contact": pasted})
    assert not check_checkout(given, SETTINGS)
    assert parse_checkout(given, SETTINGS).customer.contact == "+49 30 123456"
