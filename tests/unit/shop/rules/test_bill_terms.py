"""What a new order keeps of the shop's settings."""

import pytest
from msgspec.structs import replace

from bookstore.shop.rules.billing.bill_terms import payee_of, terms_for
from tests.support.order_queue import words
from utils.domain.order import Payee, PaymentMethod, QueuedOrder
from utils.i18n.translation import LANGUAGES
from utils.settings.schema import Prepayment, ShopSettings
from utils.wire.convert import queued_order_from_proto, queued_order_to_proto

SETTINGS = ShopSettings(prepayment=Prepayment("Lantern Books", "GB33BUKB20201555555555", "BUKBGB22"))


def placed(method: PaymentMethod, settings: ShopSettings = SETTINGS) -> QueuedOrder:
    order = words.billed(1, method)
    return queued_order_from_proto(queued_order_to_proto(replace(order, terms=terms_for(order, settings, "GB", ""))))


def test_a_transfer_goes_to_the_current_account_or_else_to_that_of_its_order() -> None:
    order, moved = placed(PaymentMethod.PREPAYMENT), ShopSettings(prepayment=Prepayment("New", account="12-34"))
    assert payee_of(order, moved) == Payee("New", account="12-34")
    assert payee_of(order, ShopSettings()) == Payee("Lantern Books", "GB33BUKB20201555555555", "BUKBGB22")
    assert payee_of(placed(PaymentMethod.ON_COLLECTION), SETTINGS) is None


@pytest.mark.parametrize(("locale", "language"), [*((f"{it}-CH", it) for it in LANGUAGES), ("en-GB", ""), ("ja", "")])
def test_an_order_keeps_the_language_of_its_invoices_if_that_has_a_catalogue(locale: str, language: str) -> None:
    assert placed(PaymentMethod.PREPAYMENT, replace(SETTINGS, locale=locale)).terms.seller.language == language
