"""A client that openapi-python-client generates from the shop's description places an order and follows it."""

import json
import subprocess
import sys
import uuid
from importlib import import_module
from pathlib import Path
from typing import Any

import pytest

from bookstore.testing.running import RunningSystem
from tests.support.waiting import eventually

# Not in CI: generating the client takes seconds. In CI, tests/unit/orchestrator checks the responses against the same
# description.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]

PACKAGE = "generated_client"
CONFIG = {
    "post_hooks": [],
    # The generator would warn about these media types. Any other warning means that it has left out a schema.
    "content_type_overrides": {
        "text/plain": "application/json",
        **dict.fromkeys(("application/yaml", "image/png", "image/svg+xml", "image/webp"), "application/octet-stream"),
    },
}


def generate_client(shop_url: str, folder: Path) -> None:
    (folder / "config.json").write_text(json.dumps(CONFIG))
    command = [sys.executable, "-m", "openapi_python_client", "generate", f"--url={shop_url}/openapi.yaml"]
    options = ["--meta=none", f"--output-path={PACKAGE}", "--config=config.json", "--fail-on-warning"]
    subprocess.run([*command, *options], cwd=folder, check=True)


def checkout_request(models: Any) -> Any:
    return models.CheckoutRequest(
        items=[models.Item(name="Pride and Prejudice", quantity=1)],
        user=models.CheckoutRequestUser(name="Grace Hopper", contact="generated.client@example.com"),
        credit_card=models.CheckoutRequestCreditCard(number="4111111111111111", expiration_date="12/99", cvv="123"),
        shipping_address=models.ShippingAddress(
            name="Ada Lovelace", street="Narva mnt 18", city="Tartu", zip_="51009", country="EE"
        ),
        terms_and_conditions_accepted=True,
    )


def test_a_generated_client_places_an_order_and_follows_it(
    system: RunningSystem, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    generate_client(system.orchestrator_url, tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    models = import_module(f"{PACKAGE}.models")
    client = import_module(PACKAGE).Client(system.orchestrator_url, httpx_args={"trust_env": False})

    def call(operation: str, **arguments: object) -> Any:
        return import_module(f"{PACKAGE}.api.default.{operation}").sync(client=client, **arguments)

    def is_approved() -> bool:
        order = call("get_order", order_id=accepted.order_id, prefer="wait=10")
        return isinstance(order, models.Order) and order.status is models.OrderStatus.ORDER_APPROVED

    with client:
        key = str(uuid.uuid4())
        accepted = call("checkout_async", body=checkout_request(models), idempotency_key=key)
        assert isinstance(accepted, models.AcceptedOrder), accepted
        eventually(is_approved, "the order is approved")
        assert call("checkout_outcome", idempotency_key=key).order_id == accepted.order_id
        assert call("trace_order", order_id=accepted.order_id).decision.commit
