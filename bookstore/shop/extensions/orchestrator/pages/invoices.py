"""The invoices and credit notes that customers' email links to. The storefront's web server forwards these paths."""

from typing import Final

from flask import Blueprint, Response

from bookstore.shop.extensions.orchestrator.order_links import OrderLinks
from bookstore.shop.extensions.orchestrator.pages.site import ShopSite
from bookstore.shop.extensions.orchestrator.queue_client import ShopQueue
from bookstore.shop.rules.invoices import rendering
from bookstore.shop.rules.invoices.document import NoDocumentError, document_of
from bookstore.shop.rules.invoices.logo import Logo
from orchestrator.model.problems import ComponentUnavailable
from orchestrator.status.order_lookup import CALL_TIMEOUT_S
from utils.api.web_page import security_headers
from utils.domain.delivery import Delivery
from utils.i18n.translation import _
from utils.observe.logging import get_logger
from utils.rpc.errors import NotFound, ServiceError
from utils.storage.sealing import CannotOpenError, Sealer

log = get_logger()

_STYLESHEET: Final = "/invoices/style.css"


def invoice_pages(site: ShopSite, queue: ShopQueue, links: OrderLinks, sealer: Sealer) -> Blueprint:
    routes = site.private_blueprint("invoices")
    routes.get(_STYLESHEET, endpoint="stylesheet")(lambda: Response(rendering.stylesheet(), mimetype="text/css"))

    # A link that was cut short gets the same page as a wrong one.
    @routes.get("/invoices/<path:order_id>")
    @routes.get("/invoices/<order_id>/<secret>/<int:number>")
    def get_document(order_id: str, secret: str = "", number: int = 0) -> Response:
        if not links.is_valid(order_id, secret):
            return not_found()
        try:
            record = queue.get_with_delivery(order_id, timeout_s=CALL_TIMEOUT_S)
            delivery = Delivery.decoded(sealer.open(record.delivery, order_id)) if record.delivery else None
            document = document_of(record, number, delivery)
        except (NotFound, NoDocumentError):
            return not_found()
        except ServiceError as error:
            raise ComponentUnavailable("The queue did not return the order.") from error
        except CannotOpenError:
            log.error("no key in DELIVERY_KEY or ORDER_ID_KEY decrypts an invoice's address", order_id=order_id)  # noqa: TRY400
            # The page for outages would reload itself, which cannot help.
            heading, text = _("We cannot open this document"), _("Please contact the shop.")
            return site.page("order_problem.html", 503, heading=heading, text=text)
        shop = site.shop
        logo = Logo.of(shop, f"/brand/logo.png?v={shop.brand_version}")
        html = rendering.render_page(document.title, [document], _STYLESHEET, logo=logo, language=document.language)
        return Response(html, headers=dict(security_headers()), mimetype="text/html")

    def not_found() -> Response:
        text = _("There is no document at this address. Please check that you have the whole link from our email.")
        return site.page("order_problem.html", 404, heading=_("We cannot find this document"), text=text)

    return routes
