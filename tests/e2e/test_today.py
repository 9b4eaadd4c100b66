"""The Today page of a real bookstore, whose queue then hangs."""

import os
import re
import signal
from pathlib import Path

import httpx
import pytest

from bookstore.testing.running import RunningSystem
from tests.support.waiting import eventually
from utils.api.sample_order import order_body

# Not in CI: the counts need a shop of their own, and the page reports the queue only after its timeouts.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.slow]
PASSWORD = "correct horse battery"


def test_today_shows_a_sale_and_later_that_the_queue_does_not_respond(tmp_path: Path) -> None:
    settings = {"MUTUAL_TLS": "on", "PAYMENT_CARD_SUCCESS_RATE": "1"}
    with RunningSystem(tmp_path, settings) as system, httpx.Client(timeout=120, trust_env=False) as browser:
        link = system.back_office_link()
        token = re.findall(r'name="csrf_token" value="(.*?)"', browser.get(link).text)[0]
        browser.post(link, data={"csrf_token": token, "password": PASSWORD, "repeated": PASSWORD})
        browser.post(f"{system.orchestrator_url}/checkout", json=order_body(("Book A", 1)))

        def text() -> str:
            return " ".join(re.sub("<.*?>", " ", browser.get(system.back_office).text).split())

        def wait_for(*parts: str) -> None:
            eventually(lambda: (shown := text()) and all(part in shown for part in parts), text, 60)

        wait_for("To pack 1 Unpaid 0 Needs attention 0", "from 1 paid order")
        pids = [system.pid(node) for node in system.state.nodes("order_queue")]
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        try:
            wait_for("To pack –", "storage does not respond in time", "Sales cannot be shown")
            assert "Stock cannot be shown" not in text()
        finally:
            for pid in pids:
                os.kill(pid, signal.SIGCONT)
        wait_for("To pack 1")
