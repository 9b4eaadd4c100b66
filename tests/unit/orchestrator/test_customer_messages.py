"""Messages that a customer may see follow the shop's language. Codes, pointers and stored reasons do not."""

from gettext import NullTranslations
from typing import Any

import pytest
from flask import Response
from msgspec.structs import replace

from bookstore.shop.extensions.orchestrator.order_summary import summary_of
from db_node.keyspace import Keyspace
from db_node.values import StoredValue
from orchestrator.api.customer_messages import advice
from orchestrator.verification import Verdict
from tests.support.orchestrator.fakes import fail_first
from tests.support.orchestrator.shop import FRAUD, PAUSED, SETTINGS, LiveShop
from utils.clocks.vector_clock import VectorClock
from utils.db_client.keys import stock_key
from utils.domain.order import Reason
from utils.i18n import translation
from utils.rpc.errors import FailedPrecondition, ResourceExhausted
from utils.settings.schema import ShopSettings
from utils.two_phase_commit.messages import Attempt

NO_STREET = Reason("street_missing", "Your billing address has no street.", "/billingAddress/street")


class Bracketed(NullTranslations):
    def gettext(self, message: str) -> str:
        return f"[{message}]"


@pytest.fixture(autouse=True)
def bracketed_german(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(translation, "_translations", {"de": Bracketed(), "en": NullTranslations()}.get)


@pytest.fixture
def shop() -> LiveShop:
    return LiveShop(replace(SETTINGS, locale="de-AT"))


def messages(response: Response) -> list[str]:
    error = response.get_json()["error"]
    return [error["message"], *(reason["message"] for reason in error.get("reasons", ()))]


@pytest.mark.parametrize(
    ("locale", "message"), [("de", "[Enter the street and house number.]"), ("en-GB", NO_STREET.message)]
)
def test_a_rejection_is_shown_in_the_shop_s_language_and_stored_in_english(locale: str, message: str) -> None:
    shop = LiveShop(replace(SETTINGS, locale=locale))
    shop.verifier.verdict = Verdict((NO_STREET,), 0, VectorClock(), None, ())
    refused = shop.order(path="/v2/checkout").get_json()
    expected = [{"code": NO_STREET.code, "message": message, "field": NO_STREET.field}]
    assert refused["error"]["reasons"] == shop.state(refused["orderId"])["reasons"] == expected
    assert refused["error"]["message"] == f"Order Rejected: {NO_STREET.message}"
    assert shop.queue.records[refused["orderId"]].reasons == (NO_STREET,)


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"paymentMethod": "card"}, "payment methods"),
        ({"shippingMethod": "Pigeon"}, "delivery options"),
        ({"billingAddress": {"country": "France"}}, "does not serve"),
        ({"user": {"name": "x" * 501}}, "too long"),
        ({"items": [{"name": "Book A", "quantity": 0}]}, "from 1 to 10000 copies"),
        ({"shownTotalCents": 1}, "higher"),
        ({"shownCurrency": "USD"}, "currency"),
        ({"user": {"name": "\0"}}, "character"),
        ({"path": "/v2/checkout/check", "user": {"name": "\0"}}, "character"),
    ],
)
def test_a_refusal_is_translated(shop: LiveShop, changes: dict[str, Any], words: str) -> None:
    assert all(text.startswith("[") and words in text for text in messages(shop.order(**changes)))


@pytest.mark.parametrize("locale", ["en-GB", "de"])
@pytest.mark.parametrize(
    ("code", "field", "words"),
    [
        ("fraud_bulk_order", "/items", "cannot be ordered online. Please call us"),
        ("fraud_disposable_contact", "/user/contact", "email address. Please use another one"),
        ("fraud_suspicious_contact", "/user/contact", "email address. Please use another one"),
    ],
)
def test_a_live_shop_says_what_to_do_and_accuses_nobody(locale: str, code: str, field: str, words: str) -> None:
    shop = LiveShop(replace(SETTINGS, locale=locale))
    shop.verifier.verdict = Verdict((Reason(code, "We suspect fraud.", field),), 100, VectorClock(), None, ())
    refused = shop.order(path="/v2/checkout").get_json()
    [reason] = refused["error"]["reasons"]
    assert (reason["code"], reason["field"]) == ("fraud_suspected", field)
    assert reason["message"].startswith("[") == (locale == "de")
    assert shop.state(refused["orderId"])["reasons"] == [reason]
    summary = summary_of(shop.queue.records[refused["orderId"]], replace(SETTINGS, locale=locale))
    for text in (refused["error"]["message"], reason["message"], summary.paragraphs[0]):
        assert words in text
        assert "fraud" not in text


def test_a_demonstration_says_fraud_in_every_language() -> None:
    shop = LiveShop(ShopSettings(locale="de"))
    shop.verifier.verdict = FRAUD
    assert all("suspect fraud" in text for text in messages(shop.post(path="/v2/checkout")))


def test_the_check_and_the_quote_are_translated(shop: LiveShop) -> None:
    [reason] = shop.order(path="/v2/checkout/check").get_json()["reasons"]
    assert reason["message"].startswith("[Enter a valid postal code for this country, for example EC1Y")
    unknown = shop.quote(items=[{"name": "Nothing", "quantity": 1}])
    assert messages(unknown) == ["[The basket has a book that we do not sell.]"] * 2


def test_what_other_services_refuse_is_translated(shop: LiveShop) -> None:
    shop.queue.before = fail_first(1, "enqueue", ResourceExhausted("", unpaid="per_contact"))
    assert messages(shop.order(items=[{"name": "Book A", "quantity": 6}]))[0].startswith(
        "[Nothing was ordered. One order can have at most 5 copies."
    )
    shop.provider.failure = FailedPrecondition("A card payment must be at least £0.30.")
    assert all(text.startswith("[This amount cannot be paid by card.") for text in messages(shop.order()))
    shop.verifier.verdict = FRAUD
    for_clients, for_customers = messages(shop.order(path="/v2/checkout"))
    assert for_clients.startswith("Order Rejected: We cannot accept")
    assert for_customers.startswith("[We cannot accept")


def test_the_pause_notice_is_translated_and_keeps_the_owner_s_words() -> None:
    shop = LiveShop(replace(PAUSED, locale="de"))
    notice = "[Online orders are paused.]\nBack on <b>Monday</b>."
    assert shop.get("/shop").get_json()["pauseNotice"] == messages(shop.order())[0] == notice


def test_a_programmer_s_mistake_keeps_its_exact_message(shop: LiveShop) -> None:
    assert messages(shop.order(headers={"Idempotency-Key": "a b"}))[0].startswith("Idempotency-Key should be")


def test_a_stored_reason_keeps_its_book_s_title() -> None:
    reason = Reason("out_of_stock", "Only 1 of 2 copies of “100% “Pure”” are left.")
    assert advice(reason).startswith("We do not have enough copies of “100% “Pure””.")


def test_a_customer_who_loses_the_last_copy_is_not_told_to_order_fewer() -> None:
    title = "Only 1 of “Us”"
    [reason] = Keyspace({stock_key(title): StoredValue(0, 1)}).hold(Attempt("order", 1, 1), {title: 1}).reasons
    assert advice(reason) == "“Only 1 of “Us”” is sold out. Please remove it from your basket."


def test_a_reason_with_an_unknown_code_is_not_left_in_english() -> None:
    with translation.use_locale("de"):
        assert advice(Reason("new_rule", "No.")).startswith("[We cannot accept this order.")
