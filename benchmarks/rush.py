"""Lets 1,000 buyers order 100 copies concurrently, and compares the rate of responses with the calm rate.

python -m benchmarks.rush [--seconds N]

Each buyer has one connection and one idempotency key, and repeats the request whenever Retry-After says so. All buyers
share one address, so the limit on concurrent requests from one address applies. The benchmark fails unless every buyer
gets a final response and exactly 100 copies are sold.
"""

import argparse
import http.client
import json
import threading
import time
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing
from dataclasses import dataclass, field
from typing import Final

from benchmarks.drive import APPROVED, FINAL_STATUSES, REQUEST_TIMEOUT_S, TITLES, running_bookstore
from benchmarks.figures import CLIENTS, Meter, rate_with
from benchmarks.shops import our_shop
from benchmarks.turns import WARM_UP_S
from bookstore.testing.shop_client import set_stock
from tests.support.environment import isolate
from utils.api.sample_order import order_body
from utils.cluster.topology import HOST
from utils.runtime.portability import allow_open_files

BUYERS: Final = 1_000
COPIES: Final = 100
_TITLE: Final = TITLES[0]
_RUSH_TIMEOUT_S: Final = 300.0
_STORED_TIMEOUT_S: Final = 30.0


@dataclass
class Purchase:
    # A final status, or the reason why the buyer got none.
    outcome: str = "no final response in time"
    order_id: str = ""
    # The HTTP status of each response that had Retry-After.
    retried: list[int] = field(default_factory=list)


def buy(port: int, is_over: threading.Event) -> Purchase:
    """Orders one copy. A buyer retries only on Retry-After, so that the rush does not hide a dropped connection."""
    purchase = Purchase()
    body = json.dumps(order_body((_TITLE, 1)))
    headers = {"Content-Type": "application/json", "Idempotency-Key": uuid.uuid4().hex}
    with closing(http.client.HTTPConnection(HOST, port, timeout=REQUEST_TIMEOUT_S)) as connection:
        while not is_over.is_set():
            try:
                connection.request("POST", "/checkout", body, headers)
                response = connection.getresponse()
                content = json.loads(response.read())
            except (OSError, http.client.HTTPException, ValueError) as error:
                purchase.outcome = type(error).__name__
                break
            if (wait_s := response.getheader("Retry-After")) is None:
                purchase.outcome = content.get("status", f"HTTP {response.status}")
                purchase.order_id = content.get("orderId", "")
                break
            purchase.retried.append(response.status)
            is_over.wait(int(wait_s))
    return purchase


def _rush(port: int) -> tuple[list[Purchase], float]:
    """Returns the purchases, and the seconds from the first request to the last response."""
    start, is_over = threading.Event(), threading.Event()

    def buyer() -> Purchase:
        start.wait()
        return buy(port, is_over)

    with ThreadPoolExecutor(BUYERS) as threads:
        try:
            buyers = [threads.submit(buyer) for _ in range(BUYERS)]
            started_at = time.monotonic()
            start.set()
            wait(buyers, _RUSH_TIMEOUT_S)
            seconds = time.monotonic() - started_at
        finally:
            # After Ctrl-C or the timeout, the pool would otherwise wait for buyers who never give up.
            is_over.set()
            start.set()
    return [one.result() for one in buyers], seconds


def check(purchases: list[Purchase], stored_ids: set[str], copies_sold: int) -> None:
    """Raises RuntimeError unless every buyer has a final response, and buyers, records and stock agree on COPIES."""
    if failures := Counter(one.outcome for one in purchases if one.outcome not in FINAL_STATUSES):
        raise RuntimeError(f"{failures.total()} buyers got no final response: {dict(failures)}")
    approved = [one.order_id for one in purchases if one.outcome == APPROVED]
    if sorted(approved) != sorted(stored_ids) or not len(approved) == copies_sold == COPIES:
        raise RuntimeError(
            f"for {COPIES} copies, the shop approved {len(approved)} orders, stored {len(stored_ids)} and sold"
            f" {copies_sold}; {len(stored_ids.symmetric_difference(approved))} orders are only approved or only stored"
        )


def measure(calm_s: float) -> dict[str, float]:
    """Runs a calm phase and then the rush on one bookstore. Prints and returns the figures. Raises RuntimeError."""
    # Each buyer has a socket, here and in the orchestrator.
    allow_open_files(4 * BUYERS)
    with running_bookstore() as system:
        shop = our_shop(system)
        meter = Meter(shop)
        meter.order(CLIENTS, WARM_UP_S)
        calm_per_s = meter.measure(calm_s, 0, 0).totals[rate_with(CLIENTS)]
        meter.check()
        if meter.errors:
            raise RuntimeError(f"{meter.errors} requests failed before the rush")
        set_stock(system, {_TITLE: COPIES})
        stored_before, sold_before = shop.approved_ids(), shop.copies_sold()
        purchases, seconds = _rush(shop.port)
        # The bookstore copies completed orders from its replicated log to PostgreSQL in the background.
        deadline = time.monotonic() + _STORED_TIMEOUT_S
        while len(stored := shop.approved_ids() - stored_before) < COPIES and time.monotonic() < deadline:
            time.sleep(0.2)
        check(purchases, stored, shop.copies_sold() - sold_before)
    retried = Counter(status for one in purchases for status in one.retried)
    rush_per_s = BUYERS / seconds
    print(
        f"The rush: all {BUYERS} buyers had a final response after {seconds:.1f} s, and exactly {COPIES} copies were"
        f" sold. They followed Retry-After {retried.total()} times (by HTTP status: {dict(retried)}).\n"
        f"Final responses/s: {rush_per_s:.1f} in the rush, and {calm_per_s:.1f} with {CLIENTS} clients and ample stock."
        f" The rush has {rush_per_s / calm_per_s:.2f} times the calm rate.",
        flush=True,
    )
    return {
        "responses_per_s": round(rush_per_s, 1),
        "calm_per_s": round(calm_per_s, 1),
        "ratio": round(rush_per_s / calm_per_s, 3),
        "retries": retried.total(),
    }


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.rush", description=__doc__.splitlines()[0])
    parser.add_argument("--seconds", type=float, default=10.0, help="the duration of the calm phase")
    print(json.dumps(measure(parser.parse_args().seconds)))


if __name__ == "__main__":
    isolate()
    main()
