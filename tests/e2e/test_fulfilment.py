"""End-to-end tests of packing and listing orders and erasing customer data, even when the queue's leader crashes."""

import contextlib
import csv
import os
import re
import signal
from collections.abc import Collection
from pathlib import Path

import httpx
import psycopg
import pytest

from bookstore.launcher.postgres import database_url
from bookstore.launcher.system import POSTGRES
from bookstore.testing.running import RunningSystem
from tests.support.command import output_of
from tests.support.shop import leader
from tests.support.waiting import eventually
from utils.api.sample_order import order_body

pytestmark = pytest.mark.system

TITLE = "Pride and Prejudice"
GRACE = {"name": "Grace Hopper", "contact": "grace.hopper@example.com"}


def run(system: RunningSystem, *arguments: str, status: int = 0) -> str:
    return output_of(system.data_directory, "orders", *arguments, status=status)


def approved(http: httpx.Client) -> str:
    body = {**order_body((TITLE, 1)), "user": GRACE, "userComment": "Ring twice.", "giftWrapping": True}
    response = http.post("/checkout", json=body).json()
    assert response["status"] == "Order Approved", response
    order_id: str = response["orderId"]
    return order_id


def row(system: RunningSystem, order_id: str) -> tuple[bytes, str, int]:
    """Returns the order's encrypted delivery data, customer hash and amount from PostgreSQL."""
    with psycopg.connect(database_url(system.data_directory, system.state.process(POSTGRES).port)) as connection:
        query = "SELECT delivery, customer_hash, amount_cents FROM order_records WHERE order_id = %s"
        found = connection.execute(query, (order_id,)).fetchone()
        return found or (b"", "", 0)


def test_an_order_is_packed_sent_and_its_customer_erased(
    system: RunningSystem, http: httpx.Client, tmp_path: Path
) -> None:
    order_id = approved(http)
    assert order_id in run(system, "list", "--unsent", "--title", TITLE)
    assert "Grace Hopper" in run(system, "show", order_id)
    assert "still has to be sent" in run(system, "erase", GRACE["contact"], status=1)
    killed = leader(system, "order_queue")
    os.kill(system.pid(killed), signal.SIGKILL)
    printed = run(system, "pack", order_id)
    (path,) = re.findall(r"file://(\S+)", printed)
    page = Path(path)
    assert all(text in page.read_text() for text in ("Grace Hopper", TITLE, "Ring twice.", "Wrap it"))
    assert order_id not in page.read_text(), "the id would show the gift's price"
    assert http.get(f"/v2/orders/{order_id}").json()["sentAt"]
    assert "No packing slips" in run(system, "pack", order_id)
    run(system, "export", str(tmp_path / "orders.csv"), "--id", order_id)
    (exported,) = csv.DictReader((tmp_path / "orders.csv").read_text("utf-8-sig").splitlines())
    assert exported["sent"]
    eventually(lambda: row(system, order_id)[0] != b"", "the order is recorded")
    assert b"Hopper" not in row(system, order_id)[0]
    assert f"order {exported['number']}: erased" in run(system, "erase", f" {GRACE['contact'].upper()}")
    assert not page.exists()
    eventually(lambda: row(system, order_id)[:2] == (b"", ""), "the customer is erased from PostgreSQL")
    assert row(system, order_id)[2] > 0
    assert "data is erased" in run(system, "show", order_id)
    eventually(lambda: system.pid(killed) != 0, "the killed node has restarted")


def files_with(folder: Path, texts: Collection[str]) -> set[tuple[str, str]]:
    """Returns each file that contains one of the texts, with that text."""
    found = set()
    for directory, _, names in os.walk(folder):
        for path in filter(Path.is_file, (Path(directory, name) for name in names)):
            # The running shop replaces files.
            with contextlib.suppress(FileNotFoundError):
                content = path.read_bytes()
                found |= {(str(path.relative_to(folder)), text) for text in texts if text.encode() in content}
    return found


def erase_in_back_office(system: RunningSystem, order_id: str) -> str:
    with httpx.Client(timeout=120, trust_env=False, follow_redirects=True) as browser:

        def hidden_fields(url: str) -> dict[str, str]:
            return dict(re.findall(r'name="(csrf_token|form_token|version)" value="(.*?)"', browser.get(url).text))

        link = system.back_office_link()
        browser.post(link, data=hidden_fields(link) | dict.fromkeys(("password", "repeated"), "correct horse battery"))
        page = f"{system.back_office}orders/{order_id}"
        return browser.post(f"{page}/erase", data=hidden_fields(page)).text


def test_no_typed_text_is_left_in_the_data_folder_after_an_erasure(system: RunningSystem, http: httpx.Client) -> None:
    user = {"name": "Philippa Quarrendon", "contact": "philippa.quarrendon@example.com"}
    billing = {"street": "17 Saltmarsh Wynd", "city": "Lower Quenby", "zip": "YO21 7QZ"}
    shipping = {"name": "Tobias Wrenfield", "street": "4 Eelpie Staithe", "city": "Upper Quenby", "zip": "YO22 9QX"}
    extras = {"userComment": "Mind the geese.", "giftMessage": "For your fortieth.", "discountCode": "PIPPA-40TH"}
    tracking = "https://post.example/parcels/RR98765GB"
    note = "She rang about her brother."
    reason = "Her brother has the book already."
    typed = [*user.values(), *billing.values(), *shipping.values(), *extras.values(), tracking, note, reason]
    addresses = {"billingAddress": billing | {"country": "GB"}, "shippingAddress": shipping | {"country": "GB"}}
    body = order_body((TITLE, 1)) | {"user": user} | addresses | extras
    order_id = http.post("/checkout", json=body).json()["orderId"]
    run(system, "slips", order_id)
    run(system, "ship", order_id, "--tracking", tracking)
    run(system, "note", order_id, note)
    run(system, "refund", order_id, "--reason", reason)
    assert http.get(f"/v2/orders/{order_id}").json()["refund"]["reason"] == reason
    eventually(lambda: row(system, order_id)[0] != b"", "the order is recorded")
    assert {path for path, _ in files_with(system.data_directory, typed)} == {"packing/slips.html"}

    assert "Erased the customer" in erase_in_back_office(system, order_id)
    eventually(lambda: row(system, order_id)[:2] == (b"", ""), "the customer is erased from PostgreSQL")
    assert files_with(system.data_directory, typed) == set()
