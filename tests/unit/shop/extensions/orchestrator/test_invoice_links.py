"""The link by which a customer opens an invoice."""

from contextlib import nullcontext
from unittest import mock

from structlog.testing import capture_logs

from bookstore.shop.extensions.orchestrator.order_links import OrderLinks
from bookstore.shop.extensions.orchestrator.pages.invoices import invoice_pages
from bookstore.shop.extensions.orchestrator.pages.site import ShopSite
from bookstore.shop.rules.billing.bill_events import Received
from tests.support.orchestrator.fakes import SEALER, body, fail_first
from tests.support.orchestrator.shop import LiveShop
from utils.observe import tracing
from utils.rpc.errors import Unavailable
from utils.storage.sealing import Sealer

LINKS = OrderLinks("a secret of some length")


def paid_order(sealer: Sealer = SEALER) -> tuple[LiveShop, str]:
    shop = LiveShop()
    site = ShopSite()
    shop.app.register_blueprint(invoice_pages(site, shop.queue, LINKS, sealer))
    order = shop.order("prepayment").get_json()
    shop.queue.change_bill(order["orderId"], Received(order["amountCents"]))
    shop.queue.calls.clear()
    return shop, order["orderId"]


def test_the_link_opens_the_invoice_and_its_secret_goes_nowhere() -> None:
    shop, order_id = paid_order()
    with (
        capture_logs() as logs,
        mock.patch.object(tracing, "request", return_value=nullcontext()) as span,
        mock.patch.object(tracing, "is_on", return_value=True),
        mock.patch.object(tracing, "here", return_value=True),
    ):
        response = shop.client.get(LINKS.document_path(order_id, 2))
    assert ("Invoice INV-000001" in response.text, body()["user"]["name"] in response.text) == (True, True)
    assert (response.headers["Cache-Control"], response.headers["Referrer-Policy"]) == ("no-store", "no-referrer")
    assert (logs[-1]["status"], span.call_args.args[2]["url.path"]) == (200, "/invoices/REDACTED/REDACTED/REDACTED")
    assert LINKS.secret(order_id) not in f"{logs} {span.call_args} {response.text} {shop.state(order_id)}"


def test_a_wrong_link_looks_like_an_unknown_order() -> None:
    shop, order_id = paid_order()
    unknown = shop.client.get(LINKS.document_path("0" * 32, 2))
    assert "the whole link from our email" in unknown.text
    for path in (
        f"/invoices/{order_id}/{LINKS.secret('0' * 32)}/2",
        OrderLinks("another shop's key").document_path(order_id, 2),
        f"/invoices/{order_id}/é/2",
        f"/invoices/{order_id}",
        LINKS.document_path(order_id, 1),
        LINKS.document_path(order_id, 3),
    ):
        response = shop.client.get(path)
        assert (response.status_code, response.text, response.headers) == (404, unknown.text, unknown.headers)


def test_the_link_works_again_when_the_queue_has_recovered() -> None:
    shop, order_id = paid_order()
    shop.queue.before = fail_first(1, "get_order", Unavailable("no leader"))
    assert [shop.client.get(LINKS.document_path(order_id, 2)).status_code for _ in range(2)] == [503, 200]


def test_a_wrong_key_gives_an_error_and_no_document() -> None:
    shop, order_id = paid_order(Sealer(["another key"]))
    response = shop.client.get(LINKS.document_path(order_id, 2))
    assert (response.status_code, "Please contact the shop" in response.text) == (503, True)
