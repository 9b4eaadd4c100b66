"""The invoices and credit notes that customers' email links to. The storefront's web server forwards these paths."""

from typing import Final

from flask import Blueprint, Response

from orchestrator.clients.order_queue import BlockingOrderQueue
from orchestrator.model.problems import ComponentUnavailable, OrderNotFound
from orchestrator.order_links import OrderLinks
from orchestrator.status.order_lookup import CALL_TIMEOUT_S
from orchestrator.storefront.site import Site
from utils.api.web_page import security_headers
from utils.domain.delivery import Delivery
from utils.invoices import rendering
from utils.invoices.document import Document, NoDocumentError, document_of
from utils.observe.logging import get_logger
from utils.rpc.errors import NotFound, ServiceError
from utils.storage.sealing import CannotOpenError, Sealer

log = get_logger()

_STYLESHEET: Final = "/invoices/style.css"
_HEADERS: Final = {**security_headers("'self'"), "Cache-Control": "no-store", "X-Robots-Tag": "noindex"}
_NOT_FOUND: Final = "There is no document at this address. Please check that you have the whole link from our email."


class Invoices:
    def __init__(self, queue: BlockingOrderQueue, links: OrderLinks, sealer: Sealer) -> None:
        self._queue, self._links, self._sealer = queue, links, sealer

    def blueprint(self, site: Site) -> Blueprint:
        routes = site.blueprint("invoices")
        # A route with the argument `order_id` is traced without any of its arguments, which protects the secret.
        routes.get("/invoices/<order_id>/<secret>/<int:number>")(self.get_document)
        # A link that was cut short gets the same page as a wrong one.
        routes.get("/invoices/<path:order_id>", endpoint="incomplete")(self.get_document)
        routes.get(_STYLESHEET, endpoint="stylesheet")(lambda: Response(rendering.stylesheet(), mimetype="text/css"))
        routes.after_request(_keep_private)
        return routes

    def get_document(self, order_id: str, secret: str = "", number: int = 0) -> Response:
        if not self._links.is_valid(order_id, secret):
            raise OrderNotFound(_NOT_FOUND)
        document = self._document(order_id, number)
        return Response(rendering.render_page(document.title, [document], _STYLESHEET), mimetype="text/html")

    def _document(self, order_id: str, number: int) -> Document:
        try:
            record = self._queue.get_order(order_id, wait_s=0, timeout_s=CALL_TIMEOUT_S, with_delivery=True)
            delivery = Delivery.decoded(self._sealer.open(record.delivery, order_id)) if record.delivery else None
            return document_of(record, number, delivery)
        except (NotFound, NoDocumentError):
            raise OrderNotFound(_NOT_FOUND) from None
        except ServiceError as error:
            raise ComponentUnavailable("This document is temporarily unavailable. Please try again.") from error
        except CannotOpenError:
            log.exception("no key in DELIVERY_KEY or ORDER_ID_KEY decrypts an invoice's address", order_id=order_id)
            raise ComponentUnavailable("We cannot open this document. Please contact the shop.") from None


def _keep_private(response: Response) -> Response:
    response.headers.update(_HEADERS)
    return response
