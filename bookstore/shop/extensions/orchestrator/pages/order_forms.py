"""The forms with which a customer asks for an order's link, and withdraws from an order.

A withdrawal has the steps that Article 11a of the EU's Consumer Rights Directive requires: the statement, its
confirmation, and the acknowledgement. The steps carry the statement in their forms, so the server keeps no state.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Final

from flask import Blueprint, Response, request
from msgspec.structs import replace

from bookstore.shop.extensions.orchestrator.customers.anonymous_requests import AnonymousRequests
from bookstore.shop.extensions.orchestrator.customers.customer_requests import CustomerRequests
from bookstore.shop.extensions.orchestrator.pages.order_pages import OrderPages, OwnOrder
from bookstore.shop.extensions.orchestrator.pages.site import ShopSite
from bookstore.shop.extensions.orchestrator.pages.typed_form import TypedForm
from bookstore.shop.rules.mail.queued_mail import acknowledgement_of
from bookstore.shop.rules.record.withdrawal import COMMENT_LENGTH_MAX, NAME_LENGTH_MAX
from orchestrator.model.problems import ComponentUnavailable
from orchestrator.web.rate_limit import RateLimit
from utils.domain.mailbox import mailbox
from utils.domain.order_result import OrderState

BURST: Final = 10
INTERVAL_S: Final = 60
_STATUSES: Final = {"": 200, "too_many": 409, "limited": 429, "unavailable": 503}
_BOTH: Final = ("GET", "POST")


@dataclass
class OrderForms:
    site: ShopSite
    pages: OrderPages
    requests: CustomerRequests
    anonymous: AnonymousRequests
    # Returns the key by which the current request is rate-limited.
    visitor: Callable[[], str]
    sends_email: bool

    def __post_init__(self) -> None:
        # The limits are separate, so that searching for an order never stops a customer from withdrawing.
        self._lookups, self._withdrawals = RateLimit(BURST, INTERVAL_S), RateLimit(BURST, INTERVAL_S)
        lengths_max = {"name": NAME_LENGTH_MAX, "comment": COMMENT_LENGTH_MAX}
        self.site.templates.globals |= {"sends_email": self.sends_email, "lengths_max": lengths_max}

    def blueprint(self) -> Blueprint:
        routes = self.pages.blueprint_for("order_forms")
        routes.route("/order", methods=_BOTH)(self.find_order)
        routes.route("/withdraw", methods=_BOTH)(self.withdraw)
        routes.route("/order/<order_id>/<secret>/withdraw", methods=_BOTH)(self.withdraw_with_link)
        # Nothing is below these paths, but the web server forwards them, and a customer must not get a JSON error.
        routes.route("/withdraw/<path:order_id>", methods=_BOTH)(self.pages.not_found)
        return routes

    def find_order(self) -> Response:
        form = TypedForm.read(request.form)
        # A link never starts with the request's host, which anybody can choose.
        sends_link = self.sends_email and bool(self.site.shop.url)
        page = partial(self._page, "order_find.html", form, sends_link=sends_link)
        if request.method != "POST" or not sends_link:
            return page()
        if errors := form.lookup_errors():
            return page(errors=errors)
        if not self._lookups.allows(self.visitor()):
            return page(problem="limited")
        try:
            self.anonymous.send_link(form.number, form.email)
        except ComponentUnavailable:
            return page(problem="unavailable")
        return self._page("order_link_sent.html", form)

    def withdraw(self) -> Response:
        form = TypedForm.read(request.form)
        if earlier_step := self._before_confirmation(form, None):
            return earlier_step
        if not self._withdrawals.allows(self.visitor()):
            return self._review(form, None, "limited")
        # The time that the queue has recorded for a repeat would reveal that the order exists.
        at_ms = time.time_ns() // 1_000_000
        try:
            self.anonymous.withdraw(form.number, form.statement, form.phone, at_ms)
        except ComponentUnavailable:
            return self._review(form, None, "unavailable")
        return self._page("withdraw_result.html", form, own=None, at_ms=at_ms)

    def withdraw_with_link(self, order_id: str, secret: str) -> Response:
        form = TypedForm.read(request.form)
        try:
            own = self.pages.open(order_id, secret)
        except ComponentUnavailable:
            if request.method != "POST":
                raise
            return self._page("withdraw.html", form, own=None, problem="unavailable")
        if own.record.state is not OrderState.APPROVED:
            return own.redirect()
        if request.method != "POST" and own.delivery:
            form = TypedForm(name=own.delivery.customer.name)
        contact = own.delivery.customer.contact if own.delivery else ""
        own_email = (mailbox(contact) or "").lower()
        # The link decides the order, whose address fills an empty field.
        form = replace(form, number=own.record.number, email=form.email or (contact if own_email else ""), phone="")
        if earlier_step := self._before_confirmation(form, own):
            return earlier_step
        is_other = bool(own_email) and own_email != (mailbox(form.email) or "").lower()
        statement = replace(form.statement, is_other_address=is_other)
        try:
            record, withdrawal = self.requests.withdraw(order_id, statement, is_verified=True)
        except ComponentUnavailable:
            return self._review(form, own, "unavailable")
        if withdrawal is None:
            return self._review(form, own, "too_many")
        changed = OwnOrder(record, own.delivery, own.path)
        mail = acknowledgement_of(record, withdrawal)
        return self._page("withdraw_result.html", form, own=changed, at_ms=withdrawal.at_ms, acknowledgement=mail)

    def _before_confirmation(self, form: TypedForm, own: OwnOrder | None) -> Response | None:
        """Returns the page of an earlier step, or None if the customer has confirmed a valid statement."""
        step = request.form.get("step") if request.method == "POST" else "edit"
        errors = {} if step == "edit" else form.withdrawal_errors()
        if step == "edit" or errors:
            return self._page("withdraw.html", form, errors=errors, own=own)
        return None if step == "confirm" else self._review(form, own)

    def _review(self, form: TypedForm, own: OwnOrder | None, problem: str = "") -> Response:
        return self._page("withdraw_review.html", form, own=own, problem=problem)

    def _page(self, template: str, form: TypedForm, problem: str = "", **values: object) -> Response:
        """The value `errors` has a message for each wrong field."""
        status = 400 if values.setdefault("errors", {}) else _STATUSES[problem]
        response = self.site.page(template, status, form=form, problem=problem, **values)
        if problem == "limited":
            response.headers["Retry-After"] = str(INTERVAL_S)
        return response
