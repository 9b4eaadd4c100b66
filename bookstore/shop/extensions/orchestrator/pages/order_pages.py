"""An order's own page, and the customer's cancellation. The link's secret is the only proof of identity."""

from dataclasses import dataclass
from functools import partial

from flask import Blueprint, Response, g, request

from bookstore.shop.extensions.orchestrator.customers.cancellation import Cancellation
from bookstore.shop.extensions.orchestrator.customers.customer_requests import CustomerRequests
from bookstore.shop.extensions.orchestrator.mail.moment import Moment
from bookstore.shop.extensions.orchestrator.order_links import OrderLinks
from bookstore.shop.extensions.orchestrator.order_summary import Summary, is_for_collection, summary_of
from bookstore.shop.extensions.orchestrator.pages.site import ShopSite
from bookstore.shop.extensions.orchestrator.queue_client import as_shop_record
from bookstore.shop.rules.accounts.ledger import entries_of
from bookstore.shop.rules.invoices.document import title_of
from bookstore.shop.rules.record.entries import EntryKind, standing
from bookstore.shop.rules.record.mail import MailKind, MailState
from bookstore.shop.rules.record.order_states import PaymentState
from bookstore.shop.rules.record.shop_record import ShopRecord
from orchestrator.api.responses import book_response, public_suggestions
from orchestrator.model.problems import ComponentUnavailable, NotCancellable, OrderNotFound
from orchestrator.status.order_lookup import OrderLookup
from utils.domain.delivery import Delivery
from utils.domain.order import PaymentMethod
from utils.domain.order_result import OrderState
from utils.i18n.translation import _, pgettext


@dataclass(frozen=True, repr=False)
class OwnOrder:
    record: ShopRecord
    # None once it is erased, and for an order that was rejected.
    delivery: Delivery | None
    path: str

    @property
    def instructions_go_to(self) -> str:
        """The email address that has got or will get the payment instructions, or ""."""
        contact = self.delivery.customer.contact if self.delivery else ""
        states = {mail.state for mail in self.record.mails if mail.kind is MailKind.INSTRUCTIONS}
        return contact if "@" in contact and states & {MailState.WAITING, MailState.SENT} else ""

    def redirect(self) -> Response:
        return Response(status=303, headers={"Location": self.path})


class OrderPages:
    """`lookup` must wait for less time than the web server does."""

    def __init__(
        self,
        site: ShopSite,
        lookup: OrderLookup,
        cancellation: Cancellation,
        requests: CustomerRequests,
        links: OrderLinks,
    ) -> None:
        self._site = site
        self._lookup = lookup
        self._cancellation = cancellation
        self._requests = requests
        self._links = links

    def blueprint(self) -> Blueprint:
        routes = self.blueprint_for("orders")
        routes.get("/order/<order_id>/<secret>")(self.get_order)
        routes.route("/order/<order_id>/<secret>/cancel", methods=("GET", "POST"))(self.cancel)
        # A link that was cut short gets the same page as a wrong one.
        routes.route("/order/<path:order_id>", methods=("GET", "POST"))(self.not_found)
        return routes

    def blueprint_for(self, name: str) -> Blueprint:
        """Returns a blueprint whose views can use `open`."""
        routes = self._site.private_blueprint(name)
        routes.register_error_handler(OrderNotFound, lambda _error: self.not_found())
        return routes

    def open(self, order_id: str, secret: str) -> OwnOrder:
        """Raises OrderNotFound, ComponentUnavailable."""
        if not self._links.opens_page(order_id, secret):
            raise OrderNotFound("The link is wrong.")
        g.order_id = order_id
        record = as_shop_record(self._lookup.order(order_id, wait_s=0, with_delivery=True))
        return OwnOrder(record, self._requests.delivery_of(record), self._links.page_path(order_id))

    def get_order(self, order_id: str, secret: str) -> Response:
        own = self.open(order_id, secret)
        record, entries = own.record, entries_of(own.record)
        is_collection = own.delivery.collect if own.delivery else is_for_collection(record)
        suggested = public_suggestions(record, self._site.shop) if record.payment.is_standing else ()
        summary = summary_of(record, self._site.shop, is_collection=is_collection)
        return self._site.page(
            "order.html",
            own=own,
            now=Moment(record, entries),
            refunds=[
                entry for entry in standing(entries).values() if entry.kind in (EntryKind.REFUND, EntryKind.CHARGEBACK)
            ],
            summary=summary,
            thanks=_is_to_be_paid_later(record) and bool(summary.details),
            copied=_texts_to_copy(summary),
            is_collection=is_collection,
            suggested=[book_response(book) for book in suggested],
            documents=[
                (title_of(entry), entry.at_ms, self._links.document_path(order_id, number))
                for number, entry in enumerate(entries, 1)
                if entry.document
            ],
            # Anybody could have written an unverified withdrawal.
            withdrawals=[
                (one, self._requests.statement_of(order_id, one)) for one in record.withdrawals if one.is_verified
            ],
        )

    def cancel(self, order_id: str, secret: str) -> Response:
        own = self.open(order_id, secret)
        page = partial(self._site.page, "order_cancel.html", own=own)
        if not own.record.can_be_cancelled:
            stands = own.record.state is OrderState.APPROVED and not own.record.payment.is_cancelled
            return page(409, problem="refused") if stands else own.redirect()
        if request.method != "POST":
            return page(problem="")
        try:
            record = self._cancellation.cancel(order_id, any_method=True)
        except NotCancellable:
            return page(409, problem="refused")
        except ComponentUnavailable:
            return page(503, problem="unavailable")
        # A payment on Stripe's page can win the race.
        return own.redirect() if record.payment.is_cancelled else page(409, problem="refused")

    def not_found(self, order_id: str = "") -> Response:
        """The argument is unused, but its name keeps the path out of traces."""
        text = _("There is no order at this address. Please check that you have the whole link from our email.")
        return self._site.page("order_problem.html", 404, heading=_("We cannot find this order"), text=text)


def _is_to_be_paid_later(record: ShopRecord) -> bool:
    """A card order is not complete until it is paid, and then its summary thanks the customer."""
    is_by_card = record.order is not None and record.order.instrument.method is PaymentMethod.STRIPE
    return record.payment is PaymentState.DUE and not is_by_card


def _texts_to_copy(summary: Summary) -> dict[str, str]:
    """The IBAN loses its spaces, because a bank's form may count them and cut off the last digits."""
    names = (_("IBAN"), pgettext("bank transfer", "Reference"))
    return {name: value.replace(" ", "") for name, value in summary.details if name in names}
