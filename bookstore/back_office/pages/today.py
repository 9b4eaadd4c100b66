"""Today: what to pack, what is ready or unpaid, what needs attention, low stock, and a chart of sales.

The parts of the page are loaded concurrently. A part whose service is down or slow says so, and the others still show.
"""

import math
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from flask import Blueprint, render_template
from msgspec.structs import replace

from bookstore.back_office import faults
from bookstore.back_office.context import config, display_settings, results, shop
from bookstore.back_office.pages.orders import UNKNOWN_COUNT, start_counting, start_listing
from bookstore.shop.books import browsing, levels, publishers
from bookstore.shop.checks import duties, health
from bookstore.shop.connection import Shop
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import accounts, order_facts, orders, reports, withdrawals
from utils.identity.permissions import BACK_OFFICE
from utils.rpc.skipped_orders import SkippedOrders
from utils.settings.schema import ShopSettings

blueprint = Blueprint("today", __name__)

_CHART_DAYS: Final = 30
# A list shows this many entries, and links to the rest.
_SHOWN: Final = 5
_COUNTED: Final = ("to-pack", "unpaid")
# A call to a cluster that is down retries for longer than anybody would wait for this page.
_WAIT_S: Final = 8.0
# Each part other than the lists of orders needs one of these threads.
_THREADS: Final = 8


class _Chart:
    def __init__(self, sales: accounts.DailyTotals) -> None:
        self.active_days = [day for day, total in sales.days.items() if total.orders or total.sales_cents]
        amounts = [total.sales_cents for total in sales.days.values()]
        largest = max(map(abs, amounts))
        magnitude = 10 ** (len(str(largest)) - 1)
        # The step is a round amount, and the longest bar needs at most two steps.
        step = next(digit * magnitude for digit in range(1, 6) if 2 * digit * magnitude >= largest)
        top = math.ceil(max(1, *amounts) / step)
        bottom = math.floor(min(0, *amounts) / step)
        # The amounts at the horizontal lines, from the top down. They are evenly spaced, and include 0.
        self.lines_cents = range(top * step, bottom * step - 1, -step)

    def y(self, amount_cents: int) -> float:
        """Returns the distance from the top, in percent."""
        top = self.lines_cents[0]
        bottom = self.lines_cents[-1]
        return round(100 * (top - amount_cents) / (top - bottom), 1)


@blueprint.get("/")
def index() -> str:
    connection = shop()
    pool = ThreadPoolExecutor(_THREADS)
    calls = start_listing("to-pack", "ready", "unpaid", count=_SHOWN)
    calls |= start_listing("withdrawn", "attention", "review")
    calls["counts"] = start_counting(*_COUNTED)
    calls["late_mail"] = pool.submit(reports.orders_with_late_mail, connection)
    calls["backup"] = pool.submit(health.last_backup, connection)
    calls["installation"] = pool.submit(faults.of_installation, config())
    calls["low_stock"] = pool.submit(browsing.low_stock, connection, count=_SHOWN)
    calls["missing"] = pool.submit(_missing, connection)
    settings = display_settings()
    calls["problems"] = pool.submit(faults.of_services, connection, config(), settings)
    if settings.is_live:
        calls["unmet_duties"] = pool.submit(_unmet_duties, connection, settings)
    today = reports.today(settings.time_zone)
    calls["sales"] = pool.submit(accounts.daily_totals, connection, today, _CHART_DAYS, settings)
    pool.shutdown(wait=False)
    parts = results(calls, _WAIT_S)
    parts["counts"] = parts["counts"] or dict.fromkeys(_COUNTED, UNKNOWN_COUNT)
    if parts["installation"]:
        parts["problems"] = [*parts["installation"], *(parts["problems"] or ())]
    skipped = SkippedOrders(BACK_OFFICE)
    parts |= {name: _showable(part, skipped) for name, part in parts.items() if isinstance(part, orders.OrderPage)}
    return render_template(
        "today/index.html",
        **parts,
        to_pack=parts["to-pack"],
        today=today,
        shown=_SHOWN,
        skipped=skipped,
        alerts=_alerts(parts["withdrawn"], parts["attention"], parts["review"]),
        chart=parts["sales"] and _Chart(parts["sales"]),
        summary=_summary,
        is_overdue=order_facts.is_overdue,
        is_held_for_test_card=order_facts.is_held_for_test_card,
        refund_by_ms=_refund_by_ms,
        late_minutes=reports.MAIL_LATE_AFTER_S // 60,
    )


def _showable(page: orders.OrderPage, skipped: SkippedOrders) -> orders.OrderPage:
    """Tries the rules for each order now, because an exception in the template would fail the whole page."""
    for order in page.skipped:
        skipped.add(order)
    showable = []
    for record in page.orders:
        with skipped.on_bug(record.order_id, record.position):
            _alerts(orders.OrderPage([record]))
            order_facts.is_overdue(record)
            showable.append(record)
    return replace(page, orders=showable)


def _missing(connection: Shop) -> tuple[browsing.BookPage, list[str]]:
    """Returns the books with missing copies, and for each the orders that cannot be filled."""
    page = browsing.find_books(connection, selection="missing", count=_SHOWN)
    return page, [levels.claims(connection, book) for book in page.books]


def _unmet_duties(connection: Shop, settings: ShopSettings) -> list[duties.Duty]:
    return [duty for duty in duties.duties(settings, lambda: publishers.books_by_publisher(connection)) if duty.gap]


def _alerts(*pages: orders.OrderPage | None) -> list[tuple[ShopRecord, list[str]]]:
    """Returns each order once, with its problems. In test mode, an order that is marked for review has none."""
    records = {record.order_id: record for page in pages if page for record in page.orders}
    # The page shows only the first few, so the withdrawal with the nearest deadline leads.
    by_urgency = sorted(
        records.values(),
        key=lambda record: (_refund_by_ms(record) or math.inf, not record.has_withdrawal_notice),
    )
    return [(record, order_facts.problems(record, with_commands=False)) for record in by_urgency]


def _refund_by_ms(record: ShopRecord) -> int:
    return withdrawals.refund_by_ms(record, display_settings().time_zone)


def _summary(record: ShopRecord) -> str:
    """Returns the customer's name, if the order has one, and the books."""
    first, *others = record.items
    titles = f"{first.display_title} and {len(others)} more" if others else first.display_title
    delivery = shop().require_customers().delivery(record) if record.delivery else None
    return f"{delivery.customer.name} · {titles}" if delivery else titles
