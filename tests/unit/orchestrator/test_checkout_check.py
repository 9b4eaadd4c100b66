"""POST /v2/checkout/check finds every mistake at once, and stores nothing."""

from typing import Any

import pytest

from tests.support.orchestrator.fakes import body
from tests.support.orchestrator.shop import PAUSED, LiveShop, error

PATH = "/v2/checkout/check"
BERLIN = {"street": "Torstraße 1", "street2": "Hinterhaus", "zip": "10119", "city": "Berlin", "country": "Deutschland"}
EMPTY = dict.fromkeys(BERLIN, "")
CORRECT = {"billingAddress": BERLIN, "paymentMethod": "prepayment", "shippingMethod": "Standard"}


def mistakes(shop: LiveShop, **changes: Any) -> list[tuple[str, str]]:
    reasons = shop.post(PATH, **CORRECT | changes).get_json()["reasons"]
    return [(reason["field"], reason["code"]) for reason in reasons]


def test_an_empty_form_has_all_its_mistakes_in_the_form_s_order_and_reaches_no_service() -> None:
    shop = LiveShop()
    empty = {"user": {}, "billingAddress": EMPTY, "shippingAddress": EMPTY, "items": [], "termsAccepted": False}
    addresses = [
        (f"/{kind}Address/{part}", f"{part}_missing")
        for kind in ("billing", "shipping")
        for part in ("street", "zip", "city", "country")
    ]
    assert mistakes(shop, **empty, paymentMethod="", shippingMethod="Pigeon") == [
        ("/items", "items_missing"),
        ("/user/name", "name_missing"),
        ("/user/contact", "contact_missing"),
        ("/shippingMethod", "field_invalid"),
        *addresses,
        ("/paymentMethod", "field_invalid"),
        ("/termsAndConditionsAccepted", "terms_not_accepted"),
    ]
    assert (shop.queue.calls, shop.verifier.orders, shop.provider.amounts) == ([], [], [])


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, []),
        ({"billingAddress": None, "shippingMethod": "Collection", "paymentMethod": "onCollection"}, []),
        ({"billingAddress": BERLIN | {"country": "Narnia"}, "shippingAddress": BERLIN}, []),
        ({"billingAddress": None}, [f"/billingAddress/{part}" for part in ("street", "zip", "city", "country")]),
        ({"billingAddress": None, "shippingAddress": BERLIN | {"zip": "1"}}, ["/shippingAddress/zip"]),
        ({"shippingAddress": BERLIN | {"country": "France"}}, ["/shippingAddress/country"]),
        (
            {"billingAddress": BERLIN | {"country": "France"}, "shippingAddress": EMPTY},
            [f"/shippingAddress/{part}" for part in ("street", "zip", "city", "country")],
        ),
        (
            {"billingAddress": BERLIN | {"country": "Narnia"}, "paymentMethod": "onCollection"},
            ["/billingAddress/country", "/paymentMethod"],
        ),
    ],
)
def test_a_mistake_is_at_the_field_in_which_it_was_typed(changes: dict[str, Any], expected: list[str]) -> None:
    assert [field for field, _ in mistakes(LiveShop(), **changes)] == expected


def test_malformed_fields_are_reported_once_each_and_beside_the_other_mistakes() -> None:
    found = mistakes(
        LiveShop(),
        user={"name": 7, "contact": "ada@"},
        billingAddress=BERLIN | {"street2": "x" * 501, "country": "a\nb"},
        items=[{"quantity": 0}],
    )
    assert found == [
        ("/items/0/name", "field_invalid"),
        ("/items/0/quantity", "field_invalid"),
        ("/user/name", "field_invalid"),
        ("/user/contact", "contact_invalid"),
        ("/billingAddress/street2", "field_invalid"),
        ("/billingAddress/country", "field_invalid"),
    ]


def test_messages_say_what_to_do_and_quote_nothing_that_was_typed() -> None:
    request = CORRECT | {"billingAddress": BERLIN | {"street": "", "zip": "<b>1"}, "paymentMethod": "<i>"}
    request["shippingAddress"] = BERLIN | {"street": ""}
    assert [reason["message"] for reason in LiveShop().post(PATH, **request).get_json()["reasons"]] == [
        "Enter the street and house number.",
        "Enter a valid postal code for this country, for example 26133.",
        "Enter the street and house number of the delivery address.",
        "Choose one of the payment methods.",
    ]


def test_a_pause_comes_before_the_mistakes() -> None:
    assert error(LiveShop(PAUSED).post(PATH)) == (409, "orders_paused")


def test_a_body_that_is_no_object_is_refused() -> None:
    shop = LiveShop()
    assert error(shop.checked("post", PATH, shop.client.post(PATH, json=[body()]))) == (400, "body_invalid")
