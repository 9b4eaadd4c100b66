"""Invoices and credit notes: one document, or all those of a range of days."""

import io

from flask import Blueprint, abort, render_template, request, send_file, url_for
from werkzeug import Response

from bookstore.back_office import forms
from bookstore.back_office.context import display_settings, settings, shop
from bookstore.back_office.pages.accounts import parse_day
from bookstore.shop.errors import ShopError
from bookstore.shop.rules.invoices import rendering
from bookstore.shop.rules.invoices.document import Document, title_of
from bookstore.shop.rules.invoices.logo import Logo
from bookstore.shop.sales import invoices, orders, reports

blueprint = Blueprint("invoices", __name__)


@blueprint.get("/orders/<order_id>/invoices/<int:number>")
def show(order_id: str, number: int) -> str:
    """`order_id` can also be the order's number. `number` is the entry's."""
    document = invoices.get_document(shop(), orders.resolve_order_id(shop(), order_id), number)
    sheets = rendering.render_documents([document], _served_logo())
    return render_template("invoices/show.html", title=title_of(document.entry), document=document, sheets=sheets)


@blueprint.get("/accounts/invoices")
def index() -> Response | str:
    """With the parameter `download`, it sends the documents as one file."""
    today = reports.today(display_settings().time_zone)
    typed = {"first_day": today.replace(day=1).isoformat(), "last_day": today.isoformat(), "simulated": ""}
    typed = {name: request.args.get(name, default) for name, default in typed.items()}
    documents: list[Document] = []
    try:
        first, last = parse_day(typed["first_day"], "first"), parse_day(typed["last_day"], "last")
        documents = invoices.list_documents(
            shop(), first, last, settings().time_zone, simulated=bool(typed["simulated"])
        )
        if documents and "download" in request.args:
            title = f"Invoices and credit notes, {first} to {last}"
            page = rendering.render_page(title, documents, logo=Logo.of(settings()))
            name = f"{'test-' if typed['simulated'] else ''}invoices-{first}-{last}.html"
            return send_file(io.BytesIO(page.encode()), as_attachment=True, download_name=name)
    except ShopError as error:
        forms.show_error(error)
    sheets = rendering.render_documents(documents, _served_logo())
    return render_template("invoices/index.html", entered=typed, documents=documents, sheets=sheets)


@blueprint.get("/invoices.css")
def stylesheet() -> Response:
    return Response(rendering.stylesheet(), mimetype="text/css")


@blueprint.get("/letterhead.png")
def logo() -> Response:
    return Response(display_settings().logo or abort(404), mimetype="image/png")


def _served_logo() -> Logo | None:
    return Logo.of(display_settings(), url_for("invoices.logo"))
