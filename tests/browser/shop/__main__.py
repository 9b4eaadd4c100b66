"""Simulates a random customer in a temporary shop, and checks invariants.

python -m tests.browser.shop --seconds 300 --seed N

With --mutants, runs mutation tests on the page's scripts and reports how quickly each mutant is killed.
"""

import argparse
import random
import statistics
import sys
import tempfile
import time
from pathlib import Path
from typing import Final

import httpx
from playwright.sync_api import Browser

from bookstore.testing.running import RunningSystem
from tests.browser.shop.customer import Customer
from tests.support.chromium import hook, launched_chromium
from tests.support.environment import isolate
from tests.support.frontend.visit import expect_approved, open_shop
from utils.api.sample_order import order_body

# Each mutant is (script, original text, mutated text).
MUTANTS: Final = {
    "an order is deleted when its response is lost": (
        "order.js",
        "    const state = await stateOf(order).catch(() => {\n      throw error;\n    });\n",
        "    removeOrder(order);\n    throw error;\n    const state = null;\n",
    ),
    "a tab overwrites the basket with a stale copy": (
        "basket.js",
        "    const contents = stored();\n    change(contents);",
        "    const contents = (this.seen ??= stored());\n    change(contents);",
    ),
    "the displayed total is not sent": ("checkout.js", "      shownTotalCents,\n", ""),
}
# How many steps each customer takes before the invariants are checked.
STEPS: Final = 50
ORDERS_TIMED: Final = 15


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.browser.shop", description=__doc__)
    parser.add_argument("--seconds", type=float, default=300, help="how long to run, or to try to kill each mutant")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    parser.add_argument("--mutants", action="store_true", help="run mutation tests")
    arguments = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as directory,
        RunningSystem(Path(directory), {"PAYMENT_CARD_SUCCESS_RATE": "1"}) as system,
        launched_chromium() as browser,
    ):
        if arguments.mutants:
            return _run_mutants(browser, system, arguments.seed, arguments.seconds)
        _time(browser, system)
        wrong = _play(browser, system, arguments.seed, arguments.seconds)
    return 1 if wrong else 0


def _play(browser: Browser, system: RunningSystem, seed: int, seconds: float) -> list[str]:
    ends_at = time.monotonic() + seconds
    while time.monotonic() < ends_at:
        customer = Customer(browser, system, seed)
        customer.play(STEPS)
        wrong = customer.count()
        print(f"seed {seed}: {'; '.join(wrong) or 'all is well'} {dict(customer.steps)}", flush=True)
        if wrong:
            return wrong
        seed += 1
    return []


def _run_mutants(browser: Browser, system: RunningSystem, seed: int, seconds: float) -> int:
    missed = 0
    for mutant, patch in MUTANTS.items():
        began_at = time.monotonic()
        wrong: list[str] = []
        while not wrong and time.monotonic() - began_at < seconds:
            customer = Customer(browser, system, seed, (patch,))
            customer.play(STEPS)
            wrong = customer.count()
            seed += 1
        missed += not wrong
        verdict = f"killed after {time.monotonic() - began_at:.0f} s: {wrong[0]}" if wrong else "SURVIVED"
        print(f"{mutant}: {verdict}", flush=True)
    return 1 if missed else 0


def _time(browser: Browser, system: RunningSystem) -> None:
    """Compares the latency of an order on the page, from click to confirmation, with that of a direct REST call."""
    on_page, by_rest = [], []
    with httpx.Client(base_url=system.orchestrator_url, trust_env=False, timeout=30) as http:
        for _ in range(ORDERS_TIMED):
            page = open_shop(browser, system, {"Harry Potter": 1})
            # Let the page finish loading covers and recommendations, as it would while a customer browses.
            page.wait_for_load_state("networkidle")
            hook(page, "terms-accepted").check()
            page.evaluate(
                """() => {
                    const progress = document.getElementById("progress");
                    addEventListener("click", () => (window.clickedAt = performance.now()), { capture: true });
                    new MutationObserver(() => {
                        if (progress.textContent.includes("Order completed")) {
                            window.took ??= performance.now() - window.clickedAt;
                        }
                    }).observe(progress, { childList: true, subtree: true });
                }"""
            )
            hook(page, "submit-button").click()
            expect_approved(page)
            on_page.append(page.evaluate("window.took"))
            page.context.close()
            began_at = time.perf_counter()
            http.post("/checkout", json=order_body(("Harry Potter", 1))).raise_for_status()
            by_rest.append((time.perf_counter() - began_at) * 1_000)
    print(
        f"from the click to the end of an order: {statistics.median(on_page):.0f} ms; "
        f"POST /checkout: {statistics.median(by_rest):.0f} ms (medians of {ORDERS_TIMED})",
        flush=True,
    )


if __name__ == "__main__":
    isolate()
    sys.exit(main())
