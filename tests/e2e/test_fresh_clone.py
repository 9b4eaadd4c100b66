"""In a fresh clone, `make up` installs what it needs, and opens the shop at the README's addresses."""

import subprocess
from pathlib import Path

import httpx
import pytest

from bookstore.launcher.system import PORTS, ports_in_use
from tests.e2e.make_up import ROOT, make_up
from tests.support.whole_shop.shop_http import checked
from utils.api.sample_order import order_body

# Not in CI: it needs ports 8080 and 8081. CI runs `make setup` in a fresh clone, and test_readme.py covers the rest.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]


def test_make_up_opens_the_shop_and_an_order_is_approved(tmp_path: Path) -> None:
    if taken := ports_in_use(PORTS):
        pytest.skip(f"the README's ports are in use: {taken}")
    clone = tmp_path / "bookstore"
    subprocess.run(["git", "clone", "--quiet", str(ROOT), str(clone)], check=True)
    with make_up(["make", "up"], clone, tmp_path / "up.log"), httpx.Client(timeout=60, trust_env=False) as http:
        assert "submit-button" in http.get("http://localhost:8080").text
        # The sample order has a test card that the simulated gateway never declines.
        response = http.post("http://localhost:8081/checkout", json=order_body(("Book A", 1)))
        checked(response)
        assert response.json().get("status") == "Order Approved", response.text
        assert "PSS MB" in subprocess.check_output(["make", "status"], cwd=clone, text=True)
