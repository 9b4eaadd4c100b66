"""Times every command, REST route, storefront page, and back-office page or form, in a small and in a large shop.

python -m benchmarks.features [--only PATTERN] [--books N] [--rounds N]

Both shops are live, have three nodes in each cluster, and use a local mail server and the fake Stripe. The small one
has 2,000 books and 300 orders by bank transfer, and the large one ten times as many. Half of the orders wait to be
packed, 30 % are shipped, and the others are unpaid. A row that changes an order first places its own, so both shops
gain the same number of orders during the run.

A command runs as a process, and a page or a form as an HTTP request. Each row alternates between the shops. Its cost is
the CPU time of the command, plus that of all the shop's processes minus their idle use. For a change, this includes the
background work, such as email. A request's figure is the median of its rounds. A command or a job on everything has
one round, unless --rounds is given. The rows are sorted by their gap: the large shop's cost, divided by the limit of
the goal that it meets least well.

| goal | applies to | limit |
|---|---|---|
| growth | a job on one order or book, or one page of a list | 1.3 times the small shop's cost, or 10 ms more |
| command | such a command | twice `python -c "import grpc"`, plus an order's page in the back office |
| page | such a request | three times that page |
| linear | a job on all orders or books | 13 times the small shop's cost |
| library | such a job, if the library writes similar output | twice that export, plus a command's two imports of grpc |

Some work is slow by design, so the limits of `command` and `page` grow by its cost in the same run:

| a row that | may also cost |
|---|---|
| commits log entries | one write of a key on three nodes for each entry, at most as many as in the small shop |
| checks or sets the password | one Argon2 hash |
| sets a secret | one restart of its users, which load the catalogue, so `growth` does not apply |

The goals do not judge whether a row needs all its entries, so the report shows their number. Email and the writes to
PostgreSQL get no allowance.

A row that fails is listed with its error instead of a time, and the benchmark then exits with 1. Run it on an otherwise
idle machine. The rows are in command_rows.py, customer_rows.py and office_rows.py.
"""

import argparse
import contextlib
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Final

from argon2 import PasswordHasher

from benchmarks.features import calls
from benchmarks.features.meter import Cost, Meter
from benchmarks.features.office_rows import ORDER_PAGE
from benchmarks.features.report import SCALE, Costs, Yardsticks, print_table
from benchmarks.features.rows import Command, Job, Request, Row, SlowStep
from benchmarks.features.shop import FilledShop
from benchmarks.features.table import ROWS
from tests.support.environment import isolate
from tests.support.fake_stripe import FakeStripe
from tests.support.mail_server import MailServer

_BOOKS: Final = 2_000
_BOOKS_MIN: Final = 400
_ORDERS_PER_BOOK: Final = 0.15
_READ_ROUNDS: Final = 5
_CHANGE_ROUNDS: Final = 3
_YARDSTICK_ROUNDS: Final = 15
# One write costs less than the idle use varies, so a series is timed.
_WRITES_IN_A_ROUND: Final = 30
# The speed of a virtual machine drifts, and the idle use with it.
_ROWS_PER_CALIBRATION: Final = 25

Metered = Sequence[tuple[FilledShop, Meter]]


@contextlib.contextmanager
def filled_shops(books: int) -> Iterator[Metered]:
    """Yields the small shop and the large one."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="features-")))
        mail = stack.enter_context(MailServer())
        stripe = stack.enter_context(FakeStripe(is_live=True))
        sizes = (books, SCALE * books)
        shops = [FilledShop(folder / str(size), mail.environment | stripe.environment) for size in sizes]
        for shop in shops:
            stack.callback(shop.close)
        with ThreadPoolExecutor(len(shops)) as pool:
            list(pool.map(_fill, shops, sizes))
            meters = list(pool.map(Meter, (shop.data_directory for shop in shops)))
        yield list(zip(shops, meters, strict=True))


def _fill(shop: FilledShop, books: int) -> None:
    shop.fill(books, round(books * _ORDERS_PER_BOOK))
    calls.set_password(shop)


def measure(shops: Metered, row: Row, rounds: int) -> Costs:
    costs: list[list[Cost]] = [[] for _ in shops]
    # The cost of a browser is not the shop's.
    caller_ms: Callable[[], float] = calls.children_cpu_ms if isinstance(row, Command) else float
    for _ in range(rounds):
        for (shop, meter), of_shop in zip(shops, costs, strict=True):
            settles = not _is_plain_read(row)
            # Only these rows get an allowance for their commits. The others may stop the shop.
            commits = shop.commits if settles and row.job is Job.ONE else int
            calls.run(shop, row, partial(meter.timing, of_shop, caller_ms, settles=settles, commits=commits))
    return Costs(*map(_median, costs))


def _is_plain_read(row: Row) -> bool:
    return isinstance(row, Request) and row.method == "GET" and not row.before


def _rounds(row: Row) -> int:
    if isinstance(row, Command) or row.job is not Job.ONE:
        return 1
    return _READ_ROUNDS if _is_plain_read(row) else _CHANGE_ROUNDS


def _median(costs: Sequence[Cost]) -> Cost:
    return Cost._make(map(statistics.median_low, zip(*costs, strict=True)))


def _own_cpu_ms() -> float:
    return 1_000 * time.process_time()


def _median_ms(meter: Meter, step: Callable[[], object], caller_ms: Callable[[], float], rounds: int) -> float:
    costs: list[Cost] = []
    for _ in range(rounds):
        with meter.timing(costs, caller_ms, settles=True):
            step()
    return _median(costs).total_ms


def _slow_step_ms(step: SlowStep, shop: FilledShop, meter: Meter) -> float:
    match step:
        case SlowStep.PASSWORD_HASH:
            return _median_ms(meter, partial(PasswordHasher().hash, calls.PASSWORD), _own_cpu_ms, _CHANGE_ROUNDS)
        case SlowStep.RESTART:
            return _median_ms(meter, partial(shop.restart_users_of, "SMTP_URL"), float, 1)


def measure_yardsticks(shops: Metered, rows: Sequence[Row]) -> Yardsticks:
    imports_ms = []
    for _ in range(_YARDSTICK_ROUNDS):
        before_ms = calls.children_cpu_ms()
        subprocess.run([sys.executable, "-c", "import grpc"], check=True)
        imports_ms.append(calls.children_cpu_ms() - before_ms)
    large, meter = shops[-1]
    # These come first, so that the other yardsticks warm up the restarted processes for the rows.
    slow_steps = dict.fromkeys(row.slow_step for row in rows if row.slow_step)
    slow_steps_ms = {step: _slow_step_ms(step, large, meter) for step in slow_steps}
    exports_ms: dict[Job, float] = {}
    for job in dict.fromkeys(row.job for row in rows if row.job not in (Job.ONE, Job.ALL)):
        costs: list[Cost] = []
        with meter.timing(costs, _own_cpu_ms, settles=False):
            large.export_with_library(job)
        exports_ms[job] = costs[0].total_ms
    writes_ms = _median_ms(meter, partial(large.write_key, _WRITES_IN_A_ROUND), _own_cpu_ms, _CHANGE_ROUNDS)
    return Yardsticks(
        import_grpc_ms=statistics.median(imports_ms),
        order_page_ms=measure(shops, ORDER_PAGE, _YARDSTICK_ROUNDS).small.total_ms,
        write_ms=writes_ms / _WRITES_IN_A_ROUND,
        slow_steps_ms=slow_steps_ms,
        exports_ms=exports_ms,
    )


def _calibrate(shops: Metered) -> None:
    with ThreadPoolExecutor(len(shops)) as pool:
        list(pool.map(Meter.calibrate, (meter for _, meter in shops)))


def run_rows(shops: Metered, rows: Sequence[Row], rounds: int | None = None) -> bool:
    """Prints the report, and returns whether all rows succeeded."""
    timed = [row for row in rows if not row.untimed]
    yardsticks = measure_yardsticks(shops, timed)
    measured, failures = [], []
    for number, row in enumerate(timed, 1):
        print(f"{number}/{len(timed)} {row.name}", file=sys.stderr, flush=True)
        try:
            if number % _ROWS_PER_CALIBRATION == 0:
                _calibrate(shops)
            measured.append((row, measure(shops, row, rounds or _rounds(row))))
        except calls.ERRORS as error:
            failures.append(f"FAILED {row.name}: {error}")
    print_table(measured, yardsticks)
    print(*(f"Not timed: {row.name}, because {row.untimed}." for row in rows if row.untimed), *failures, sep="\n")
    return not failures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", type=re.compile, default="", metavar="PATTERN", help="a regular expression for rows")
    parser.add_argument("--books", type=int, default=_BOOKS, help="the size of the small shop")
    parser.add_argument("--rounds", type=int, help="the number of rounds of every row")
    arguments = parser.parse_args()
    if arguments.books < _BOOKS_MIN:
        parser.error(f"--books must be at least {_BOOKS_MIN}, or the orders would use up the books")
    rows = [row for row in ROWS if arguments.only.search(row.name)]
    if not rows:
        parser.error(f"no row matches {arguments.only.pattern}")
    print("Filling the shops...", file=sys.stderr, flush=True)
    with filled_shops(arguments.books) as shops:
        has_succeeded = run_rows(shops, rows, arguments.rounds)
    raise SystemExit(0 if has_succeeded else 1)


if __name__ == "__main__":
    isolate()
    main()
