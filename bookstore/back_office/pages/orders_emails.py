"""The forms that correct an order's contact and send its email again. They work like those of orders_changes.py."""

from flask import render_template

from bookstore.back_office import forms
from bookstore.back_office.context import operator, settings, shop
from bookstore.back_office.pages.orders import Order, blueprint, load
from bookstore.back_office.pages.orders_changes import _change
from bookstore.shop.fulfilment import delivery
from bookstore.shop.sales import emails


@blueprint.get("/<order_id>/contact")
def contact_form(order_id: str) -> str:
    return render_template("orders/contact.html", order=load(order_id))


@_change("contact", contact_form)
def correct_contact(order: Order) -> str:
    delivery.correct_contact(shop(), order.id, forms.text("contact"), operator=operator())
    return f"Corrected the contact of order {order.number}."


@_change("resend")
def send_again(order: Order) -> str:
    copy = emails.send_again(shop(), order.id, forms.whole_number("message"), operator=operator(), settings=settings())
    return f"Queued the email “{copy.name}” of order {order.number} again."
