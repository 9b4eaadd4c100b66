"""Measures whether a list of orders or a report is slower in a large shop than in a small one.

python -m benchmarks.order_lists [--orders N] [--repeats N] [--scan | --reports]

Each shop is one node of the queue with its own PostgreSQL. Both take 100 orders a day, so the large shop is older.
Values that are rare match the same few orders in both, and these are the oldest. The benchmark times `find_orders` for
a page of 50, alternating between the shops, and prints the medians and their ratio. It exits with 1 if a ratio is above
2. Run it on an otherwise idle machine.

It then times the totals and the ledger's export of one month in the middle of the large shop's history, against a shop
that has only the orders of that month. The same limit applies. With --reports, it measures only this.

With --scan, it searches all orders of the large shop for a name instead, and prints the CPU time of all processes.
"""

import argparse
import asyncio
import contextlib
import hashlib
import os
import random
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from datetime import UTC, date, datetime, timedelta
from functools import partial
from pathlib import Path

import psutil
import psycopg
from msgspec.structs import replace
from psycopg.sql import SQL, Composable, Identifier

from benchmarks.processes import running, running_postgres, wait_until
from bookstore.launcher.system import free_ports
from bookstore.shop.connection import Shop
from bookstore.shop.customers import CustomerData
from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from bookstore.shop.rules.accounts.ledger import entries_of
from bookstore.shop.rules.record.bill import REVIEW, Bill, BillNotice, Closing
from bookstore.shop.rules.record.mail import Mail, MailKind
from bookstore.shop.rules.record.shop_record import SentMark, ShopRecord
from bookstore.shop.sales import accounts, ledger_export
from bookstore.shop.sales.orders import OrderFilter, find_orders, list_orders
from tests.support.environment import isolate
from utils.cluster.topology import HOST
from utils.domain.delivery import Delivery
from utils.domain.order import (
    Address,
    BillTerms,
    Customer,
    PaymentInstrument,
    PaymentMethod,
    PricedItem,
    QueuedOrder,
    Reason,
)
from utils.domain.order_result import OrderState
from utils.settings.schema import ShopSettings

Days = tuple[date, date]

SMALL, LARGE, RATIO_MAX = 2_000, 200_000, 2.0
ORDERS_PER_DAY = 100
ORDER_INTERVAL_MS = 86_400_000 // ORDERS_PER_DAY
FIRST_DAY = date(2020, 1, 1)
START_MS = int(datetime(2020, 1, 1, tzinfo=UTC).timestamp()) * 1_000
# The first orders are the rare ones. The others, up to SMALL, are copied to fill the large shop.
RARE = 20
CUSTOMERS = CustomerData("the key of the benchmark's shop")
WORDS = ("winter", "garden", "river", "night", "house", "letters", "silent", "island", "crown", "stone", "voyage")

# Only the columns in _CHANGED differ between an order and its copies.
_COPY = SQL("""
INSERT INTO order_records SELECT {} FROM generate_series(%(first)s::int, %(last)s::int) AS number, LATERAL (
    SELECT * FROM order_records WHERE position = %(rare)s + 1 + number %% (%(small)s - %(rare)s) OFFSET 0
) AS original
""")
_SHIFT_MS = SQL("(number - position) * {}::bigint").format(ORDER_INTERVAL_MS)
_CHANGED: dict[str, Composable] = {
    "order_id": SQL("md5(number::text)"),
    "position": SQL("number"),
    "ended_index": SQL("number"),
    "customer_hash": SQL("md5('customer' || number / 3)"),
    "accepted_at": SQL("accepted_at + (number - position) * %(interval)s"),
    "delivery": SQL("CASE delivery WHEN '' THEN delivery ELSE (SELECT sealed FROM addresses WHERE id = number) END"),
    "entries": SQL("""(
        SELECT jsonb_agg(entry || jsonb_build_object('at_ms', (entry->'at_ms')::bigint + {}))
        FROM jsonb_array_elements(entries) AS entry
    )""").format(_SHIFT_MS),
    "entry_times": SQL(
        "CASE WHEN entries IS NOT NULL THEN int8range(lower(entry_times) + {0}, upper(entry_times) + {0}) END"
    ).format(_SHIFT_MS),
}


def id_of(number: int) -> str:
    return hashlib.md5(str(number).encode(), usedforsecurity=False).hexdigest()


def sealed_address(number: int) -> bytes:
    name = "Ada Lovelace" if number <= RARE else " ".join(random.Random(number).sample(WORDS, 2)).title()
    address = Address(f"{number} High Street", "Oxford", "", "OX1 4AH", "GB")
    return CUSTOMERS.sealed(Delivery(Customer(name, f"{number // 3}@example.com"), address, "Standard"), id_of(number))


def sample(number: int) -> ShopRecord:
    """Most orders are paid and shipped. One in 20 has lapsed, and one in 20 was rejected."""
    order_id, chance = id_of(number), random.Random(number)
    title = "The Bestseller" if number % 10 == 0 else f"The {' '.join(chance.sample(WORDS, 3))}"
    order = QueuedOrder(
        order_id,
        (PricedItem("Война и мир" if number <= RARE else title, 1, 1_250),),
        0,
        1_250,
        PaymentInstrument(PaymentMethod.PREPAYMENT, "", ""),
        accepted_at_ms=START_MS + (number - 1) * ORDER_INTERVAL_MS,
        customer_hash=CUSTOMERS.hash_of("ada@example.com" if number <= RARE else f"{number // 3}@example.com"),
        terms=BillTerms(),
    )
    paid = Bill(1_250, received_cents=1_250, is_paid=True)
    # An event history and an address make a row as wide as a real one.
    history, address = tuple(chance.randbytes(40) for _ in range(25)), sealed_address(number)
    record = ShopRecord(order_id, OrderState.APPROVED, number, bytes(32), order=order, ended_index=number, bill=paid)
    record = replace(record, history=history, delivery=address)
    if number <= RARE:
        held = replace(paid, notices=(BillNotice(REVIEW, "Review this order."),))
        return (
            record,
            replace(record, bill=Bill(1_250, due_at_ms=START_MS)),
            replace(record, bill=held, order=replace(order, review_reasons=(Reason("risk", "A high risk."),))),
            replace(record, mails=(Mail(MailKind.RECEIPT),)),
        )[number % 4]
    if number % 20 == 1:
        return replace(record, bill=Bill(1_250, closing=Closing.EXPIRED, restocked=True))
    if number % 20 == 2:
        return replace(record, state=OrderState.REJECTED, bill=None, delivery=b"")
    return replace(record, sent=SentMark("ada", f"list-{number // ORDERS_PER_DAY}", order.accepted_at_ms))


def filters(orders: int) -> dict[str, OrderFilter]:
    last_day = FIRST_DAY + timedelta(orders // ORDERS_PER_DAY - 1)
    return {
        "all": OrderFilter(),
        **{state: OrderFilter(state=state) for state in ("approved", "rejected", "lapsed", "unpaid", "pending")},
        "shipped": OrderFilter(sent=True),
        "to ship": OrderFilter(sent=False),
        "to pack": OrderFilter(lists=("to-pack",)),
        "ready": OrderFilter(lists=("ready",)),
        "overdue": OrderFilter(overdue=True),
        "attention": OrderFilter(lists=("attention",)),
        "review": OrderFilter(lists=("review",)),
        "waiting mail": OrderFilter(lists=("mail-waiting",)),
        "first day": OrderFilter(day=FIRST_DAY),
        "last day": OrderFilter(day=last_day),
        "absent day": OrderFilter(day=date(1999, 1, 1)),
        "last week": OrderFilter(first_day=last_day - timedelta(6)),
        "first half": OrderFilter(last_day=FIRST_DAY + (last_day - FIRST_DAY) / 2),
        "all days": OrderFilter(first_day=FIRST_DAY, last_day=last_day),
        "common title": OrderFilter(title_part="bestseller"),
        "common letter": OrderFilter(title_part="e"),
        "rare title": OrderFilter(title_part="война"),
        "absent title": OrderFilter(title_part="the winter zebra"),
        "absent letters": OrderFilter(title_part="eq"),
        "id": OrderFilter(id_prefix=sample(1).order_id[:8]),
        "absent id": OrderFilter(id_prefix="0123456789"),
        "customer": OrderFilter(contact="ada@example.com"),
        "absent customer": OrderFilter(contact="nobody@example.com"),
        "absent phone": OrderFilter(contact="+44 20 7946 0000"),
        "absent name": OrderFilter(customer="Grace Hopper"),
        "shipped title": OrderFilter(sent=True, title_part="bestseller"),
        "unpaid, all days": OrderFilter(state="unpaid", first_day=FIRST_DAY),
    }


def middle_month(orders: int) -> Days:
    first_day = (FIRST_DAY + timedelta(orders // ORDERS_PER_DAY // 2)).replace(day=1)
    return first_day, (first_day + timedelta(31)).replace(day=1) - timedelta(1)


async def fill(url: str, orders: int, only: Days | None = None) -> None:
    """With `only`, the shop keeps just the orders of these days."""
    first_kept, last_kept = 1, orders
    if only:
        first_kept = (only[0] - FIRST_DAY).days * ORDERS_PER_DAY + 1
        last_kept = min(orders, ((only[1] - FIRST_DAY).days + 1) * ORDERS_PER_DAY)
    first_copy = max(SMALL + 1, first_kept)
    store = ShopRecordStore(url)
    for first in range(1, SMALL, 500):
        records = map(sample, range(first, first + 500))
        await store.write([replace(record, entries=entries_of(record)) for record in records])
    await store.close()
    values = {"first": first_copy, "last": last_kept, "rare": RARE, "small": SMALL}
    async with await psycopg.AsyncConnection.connect(url, autocommit=True) as connection:
        await connection.execute("ANALYZE order_records")
        await connection.execute("CREATE TEMPORARY TABLE addresses (id int PRIMARY KEY, sealed bytea)")
        async with connection.cursor().copy("COPY addresses FROM STDIN") as copy:
            for number in range(first_copy, last_kept + 1):
                await copy.write_row((number, sealed_address(number)))
        table = await connection.execute("SELECT * FROM order_records LIMIT 0")
        columns = SQL(", ").join(_CHANGED.get(one.name, Identifier(one.name)) for one in table.description or ())
        interval = timedelta(milliseconds=ORDER_INTERVAL_MS)
        await connection.execute(_COPY.format(columns), values | {"interval": interval})
        if only:
            await connection.execute("DELETE FROM order_records WHERE position < %s", (first_kept,))
            await connection.execute("VACUUM FULL order_records")
        # Autovacuum would do this within a minute, in the middle of the measurement.
        await connection.execute("VACUUM ANALYZE order_records")


def _accepts_connections(url: str) -> bool:
    with contextlib.suppress(psycopg.OperationalError), psycopg.connect(url, connect_timeout=2):
        return True
    return False


@contextlib.contextmanager
def shop_with(orders: int, only: Days | None = None) -> Iterator[Shop]:
    with tempfile.TemporaryDirectory() as folder, running_postgres(Path(folder)) as (url, server):
        wait_until(lambda: _accepts_connections(url), [server])
        asyncio.run(fill(url, orders, only))
        port = free_ports(("queue",))["queue"]
        address = f"{HOST}:{port}"
        node = {"NODE_ID": "queue", "BIND_HOST": HOST, "PORT": str(port), "RAFT_PEERS": f"queue={address}"}
        environment = {**os.environ, **node, "DATA_DIR": f"{folder}/queue", "DATABASE_URL": url}
        with (
            running((sys.executable, "-m", "order_queue"), environment, Path(folder, "queue.log")),
            Shop(queue_nodes=[address], customers=CUSTOMERS) as shop,
        ):
            yield shop


def first_page(shop: Shop, wanted: OrderFilter) -> int:
    return len(find_orders(shop, wanted, time_zone="UTC").orders)


def totals(shop: Shop, month: Days) -> int:
    return sum(one.count for one in accounts.entry_sums(shop, *month, "UTC"))


def export(shop: Shop, month: Days) -> int:
    return ledger_export.export_ledger(shop, *month, ".csv", ShopSettings(time_zone="UTC")).entries


def timed(query: Callable[[], int]) -> tuple[float, int]:
    """Returns the milliseconds that the query takes, and its number of orders or entries."""
    start = time.perf_counter()
    count = query()
    return (time.perf_counter() - start) * 1_000, count


def compare(name: str, small: Callable[[], int], large: Callable[[], int], repeats: int) -> float:
    """Prints one line, and returns the ratio of the medians."""
    runs = [(timed(small), timed(large)) for _ in range(repeats)]
    small_ms, large_ms = (statistics.median(run[side][0] for run in runs) for side in (0, 1))
    shown = f"{runs[0][0][1]} and {runs[0][1][1]}"
    print(f"{name:18}{shown:>14}{small_ms:>9.1f} ms{large_ms:>9.1f} ms{large_ms / small_ms:>8.2f}", flush=True)
    return large_ms / small_ms


def compare_lists(small: Shop, large: Shop, orders: int, repeats: int) -> Iterator[float]:
    print(f"{'filter':18}{'orders shown':>14}{SMALL:>12,}{orders:>12,}{'ratio':>8}")
    for (name, of_small), of_large in zip(filters(SMALL).items(), filters(orders).values(), strict=True):
        yield compare(name, partial(first_page, small, of_small), partial(first_page, large, of_large), repeats)


def compare_reports(alone: Shop, large: Shop, orders: int, repeats: int) -> Iterator[float]:
    month = middle_month(orders)
    print(f"{month[0].strftime('%B %Y'):18}{'entries':>14}{'alone':>12}{orders:>12,}{'ratio':>8}")
    for report in (totals, export):
        yield compare(report.__name__, partial(report, alone, month), partial(report, large, month), repeats)


def cpu_s() -> float:
    """Returns the CPU time of this process, the queue and PostgreSQL."""
    own = psutil.Process()
    return sum(sum(process.cpu_times()[:4]) for process in (own, *own.children(recursive=True)))


def scan(orders: int) -> None:
    with shop_with(orders) as shop:
        # The first call waits for the queue to start.
        find_orders(shop, OrderFilter())
        start_s = cpu_s()
        found = list_orders(shop, OrderFilter(customer="lovelace"))
        used_s = cpu_s() - start_s
    print(f"Found {len(found)} of {orders:,} orders in {used_s:.1f} s of CPU time: {orders / used_s:,.0f} a second.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--orders", type=int, default=LARGE, help="the size of the large shop")
    parser.add_argument("--repeats", type=int, default=21)
    parser.add_argument("--scan", action="store_true", help="measure a search of all orders for a name")
    parser.add_argument("--reports", action="store_true", help="measure only the reports of a month")
    arguments = parser.parse_args()
    if arguments.scan:
        scan(arguments.orders)
        return
    orders, repeats = arguments.orders, arguments.repeats
    with shop_with(SMALL) as small, shop_with(orders, middle_month(orders)) as alone, shop_with(orders) as large:
        ratios = [] if arguments.reports else list(compare_lists(small, large, orders, repeats))
        ratios += compare_reports(alone, large, orders, repeats)
    print(f"The highest ratio is {max(ratios):.2f}.")
    raise SystemExit(int(max(ratios) > RATIO_MAX))


if __name__ == "__main__":
    isolate()
    main()
