"""The back office as a process of a whole bookstore."""

import os
import re
import signal
from pathlib import Path

import httpx
import pytest

from bookstore.testing.running import RunningSystem
from tests.support.waiting import eventually
from utils.api.sample_order import order_body
from utils.cluster.topology import BACK_OFFICE

# Not in CI: it needs a shop of its own. In CI, tests/browser/shop uses a whole shop's back office, but without TLS.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.slow]
PASSWORD = "correct horse battery"


def test_the_owner_logs_in_under_mutual_tls_and_the_shop_sells_without_the_back_office(tmp_path: Path) -> None:
    settings = {"MUTUAL_TLS": "on", "PAYMENT_CARD_SUCCESS_RATE": "1"}
    with RunningSystem(tmp_path, settings) as system, httpx.Client(timeout=120, trust_env=False) as browser:
        eventually(lambda: f"Back office: {system.back_office}" in (tmp_path / "up.log").read_text(), "up prints it")
        link = system.back_office_link()
        token = re.findall(r'name="csrf_token" value="(.*?)"', browser.get(link).text)[0]
        browser.post(link, data={"csrf_token": token, "password": PASSWORD, "repeated": PASSWORD})
        assert (
            "Book A" in browser.get(f"{system.back_office}books/", params={"q": "Book A"}).text.partition("<tbody")[2]
        )

        os.kill(pid := system.pid(BACK_OFFICE), signal.SIGSTOP)
        order = browser.post(f"{system.orchestrator_url}/checkout", json=order_body(("Book A", 1)))
        assert order.json()["status"] == "Order Approved"

        os.kill(pid, signal.SIGKILL)
        eventually(lambda: (now := system.state.process(BACK_OFFICE)).restarts and now.healthy, "it is restarted")
        assert "Changed the password" in browser.get(f"{system.back_office}activity/").text
