"""The counter and the website compete for the last copy on a whole bookstore."""

import os
import re
import secrets
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest

from bookstore.testing.running import RunningSystem
from tests.support.waiting import eventually
from utils.api.sample_order import order_body

# Not in CI: it needs a shop of its own, and waits for three nodes to restart.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.slow]
PASSWORD = "correct horse battery"
ROUNDS = 12


def version_of(basket: httpx.Response) -> str:
    return str(re.findall(r'name="seen" value="(.*?)"', basket.text)[0])


def test_exactly_one_of_them_sells_the_last_copy_while_database_nodes_die(tmp_path: Path) -> None:
    settings = {"MUTUAL_TLS": "on", "PAYMENT_CARD_SUCCESS_RATE": "1"}
    with (
        RunningSystem(tmp_path, settings, is_empty=True) as system,
        httpx.Client(timeout=120, trust_env=False, follow_redirects=True) as browser,
        ThreadPoolExecutor(1) as website,
    ):

        def csrf_token(url: str) -> dict[str, str]:
            return {"csrf_token": re.findall(r'name="csrf_token" value="(.*?)"', browser.get(url).text)[0]}

        def send(path: str, **fields: str) -> httpx.Response:
            """Sends the same form again while the database has no leader, as the page asks the owner to do."""
            data = {**csrf, "form_token": secrets.token_hex(16), **fields}

            def attempt() -> httpx.Response | None:
                response = browser.post(system.back_office + path, data=data)
                return None if response.status_code == 503 else response

            return eventually(attempt, "the back office responds")

        def order(title: str, is_over: threading.Event) -> bool:
            body = order_body((title, 1), user={"name": "Ada Lovelace", "contact": f"{title}@example.com"})
            try:
                result = httpx.post(f"{system.orchestrator_url}/checkout", json=body, timeout=120, trust_env=False)
            finally:
                is_over.set()
            if result.json().get("status") == "Order Approved":
                return True
            assert [reason["code"] for reason in result.json().get("reasons", ())] == ["out_of_stock"], result.text
            return False

        link = system.back_office_link()
        browser.post(link, data={**csrf_token(link), "password": PASSWORD, "repeated": PASSWORD})
        csrf = csrf_token(f"{system.back_office}counter/")
        for number in range(ROUNDS):
            title, is_over = f"Kelp{number}", threading.Event()
            assert send("books/new", title=title, sku=title, price="5", copies="1").status_code == 200
            basket = send("counter/", mode="sell", code=title, copies="1")
            sale = website.submit(order, title, is_over)
            # The payment comes later in each round, so that it meets the order at different stages.
            is_over.wait(number * 0.02)
            paid = send("counter/payment", tender="cash", total="500", seen=version_of(basket))
            if sale.result():
                assert f"“{title}” is sold out" in paid.text
                send("counter/basket", empty="", seen=version_of(paid))
            else:
                assert (paid.status_code, "Sold 1 copy" in paid.text) == (200, True)
            if number % 4 == 1:
                name = system.state.nodes("db_node")[number // 4]
                os.kill(system.pid(name), signal.SIGKILL)
                eventually(lambda: (now := system.state.process(name)).restarts and now.healthy, "it is restarted")  # noqa: B023
        eventually(lambda: browser.get(f"{system.back_office}books/").text.count("Sold out") == ROUNDS, "all are sold")
