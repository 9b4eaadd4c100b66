"""The orchestrator's client tells the real verification services where an order goes."""

from contextlib import closing
from typing import Any

from msgspec.structs import replace

from orchestrator.api.schemas import parse_checkout
from tests.integration.verification.checkouts import VerificationStage, order
from utils.api.sample_order import order_body
from utils.domain.delivery import DeliveryOption
from utils.rpc.blocking import BlockingRuntime
from utils.settings.schema import Prepayment, ShopSettings

SETTINGS = ShopSettings(
    delivery=(DeliveryOption("Standard"), DeliveryOption("Collection", collect=True)), prepayment=Prepayment("Ann")
)


def test_a_shipping_address_is_verified_and_collection_needs_no_address() -> None:
    with closing(BlockingRuntime()) as runtime, closing(VerificationStage(runtime)) as shop:

        def refused_fields(**changes: Any) -> list[str]:
            request = parse_checkout(order_body(("1984", 1), paymentMethod="prepayment", **changes), SETTINGS)
            verdict = shop.verification.verify(replace(order(), request=request), timeout_s=30)
            return [reason.field for reason in verdict.reasons]

        no_street = {"city": "Berlin", "zip": "10119", "country": "DE"}
        assert refused_fields(shippingAddress=no_street) == ["/shippingAddress/street"]
        assert refused_fields(shippingMethod="Collection", billingAddress={}) == []
