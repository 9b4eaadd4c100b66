"""Accounts: the totals of any range of days, and its orders as a file."""

import io
from datetime import date, timedelta
from typing import Final

from flask import Blueprint, render_template, request, send_file
from werkzeug import Response

from bookstore.back_office import forms
from bookstore.back_office.context import display_settings, settings, shop
from bookstore.shop.errors import InvalidInputError, ShopError
from bookstore.shop.sales import exports, orders, reports

blueprint = Blueprint("accounts", __name__, url_prefix="/accounts")

_MEDIA_TYPES: Final = {"csv": "text/csv", "xlsx": "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"}


@blueprint.get("/")
def index() -> Response | str:
    """Shows the totals. With the parameter `download`, it sends the orders of the same days instead."""
    today = reports.today(display_settings().time_zone)
    typed = {"first_day": today.replace(day=1).isoformat(), "last_day": today.isoformat()}
    typed = {name: request.args.get(name, default) for name, default in typed.items()}
    days, totals = None, None
    try:
        first, last = days = _day(typed["first_day"], "first"), _day(typed["last_day"], "last")
        # The wrong time zone would put orders into the wrong period, so the last known settings are not good enough.
        time_zone = settings().time_zone
        if (kind := request.args.get("download", "")) in _MEDIA_TYPES:
            records = orders.iter_matching(shop(), orders.OrderFilter(first_day=first, last_day=last), time_zone)
            data = io.BytesIO(exports.export_orders(records, f".{kind}", time_zone))
            return send_file(
                data, _MEDIA_TYPES[kind], as_attachment=True, download_name=f"orders-{first}-{last}.{kind}"
            )
        totals = reports.sales_totals(shop(), first, last, time_zone)
    except ShopError as error:
        forms.show_error(error)
    return render_template("accounts/index.html", entered=typed, days=days, totals=totals, periods=_periods(today))


def _day(text: str, which: str) -> date:
    try:
        return date.fromisoformat(text.strip())
    except ValueError:
        raise InvalidInputError(f"enter the {which} day as a date, such as 2030-01-31") from None


def _periods(today: date) -> dict[str, tuple[date, date]]:
    month, year = today.replace(day=1), today.replace(month=1, day=1)
    quarter = month.replace(month=month.month - (month.month - 1) % 3)
    month_end, quarter_end, year_end = (start - timedelta(1) for start in (month, quarter, year))
    return {
        "This month": (month, today),
        "Last month": (month_end.replace(day=1), month_end),
        "Last quarter": (quarter_end.replace(month=quarter_end.month - 2, day=1), quarter_end),
        "This year": (year, today),
        "Last year": (year_end.replace(month=1, day=1), year_end),
    }
