"""Accounts: the totals of any range of days, and its entries or orders as a file."""

import io
import re
from datetime import date, timedelta
from typing import Final

from flask import Blueprint, render_template, request, send_file
from werkzeug import Response

from bookstore.back_office import forms
from bookstore.back_office.context import display_settings, settings, shop
from bookstore.shop.errors import InvalidInputError, ShopError
from bookstore.shop.sales import accounts, exports, ledger_export, orders, reports

blueprint = Blueprint("accounts", __name__, url_prefix="/accounts")

_MEDIA_TYPES: Final = {"csv": "text/csv", "xlsx": "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"}
_DOWNLOAD: Final = re.compile(r"(?:(?P<what>ledger|simulated)-)?(?P<kind>csv|xlsx)")


@blueprint.get("/")
def index() -> Response | str:
    """Shows the totals. With the parameter `download`, it sends a file about the same days instead."""
    today = reports.today(display_settings().time_zone)
    typed = {
        "first_day": request.args.get("first_day", today.replace(day=1).isoformat()),
        "last_day": request.args.get("last_day", today.isoformat()),
    }
    download = _DOWNLOAD.fullmatch(request.args.get("download", ""))
    days = None
    statements = None
    try:
        first = parse_day(typed["first_day"], "first")
        last = parse_day(typed["last_day"], "last")
        days = (first, last)
        # The wrong time zone would put entries into the wrong period, so the last known settings are not good enough.
        time_zone = settings().time_zone
        if download:
            return _file(download["what"] or "orders", download["kind"], first, last, time_zone)
        statements = accounts.statements(accounts.entry_sums(shop(), first, last, time_zone))
    except ShopError as error:
        forms.show_error(error)
    return render_template(
        "accounts/index.html", entered=typed, days=days, statements=statements, periods=_periods(today)
    )


def _file(what: str, kind: str, first: date, last: date, time_zone: str) -> Response:
    if what == "orders":
        wanted = orders.OrderFilter(first_day=first, last_day=last)
        is_kept = exports.export_rule(orders.iter_matching(shop(), wanted, time_zone))
        records = filter(is_kept, orders.iter_matching(shop(), wanted, time_zone))
        name = "orders"
        content = exports.export_orders(records, f".{kind}", time_zone, with_tests=True)
    else:
        file = ledger_export.export_ledger(shop(), first, last, f".{kind}", settings(), simulated=what == "simulated")
        name = "simulated-ledger" if file.is_simulated else "ledger"
        content = file.content
    file_name = f"{name}-{first}-{last}.{kind}"
    return send_file(io.BytesIO(content), _MEDIA_TYPES[kind], as_attachment=True, download_name=file_name)


def parse_day(text: str, which: str, field: str = "") -> date:
    try:
        return date.fromisoformat(text.strip())
    except ValueError:
        raise InvalidInputError(f"enter the {which} day as a date, such as 2030-01-31", argument=field) from None


def _periods(today: date) -> dict[str, tuple[date, date]]:
    month = today.replace(day=1)
    year = today.replace(month=1, day=1)
    quarter = month.replace(month=month.month - (month.month - 1) % 3)
    month_end, quarter_end, year_end = (start - timedelta(1) for start in (month, quarter, year))
    return {
        "This month": (month, today),
        "Last month": (month_end.replace(day=1), month_end),
        "Last quarter": (quarter_end.replace(month=quarter_end.month - 2, day=1), quarter_end),
        "This year": (year, today),
        "Last year": (year_end.replace(month=1, day=1), year_end),
    }
