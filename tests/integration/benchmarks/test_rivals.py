"""The shops that `make bench` compares the bookstore with must really do the checkout's work."""

import httpx
import pytest

from benchmarks.comparison import RIVALS, SIDES
from benchmarks.drive import APPROVED, REJECTED, TITLES
from utils.api.sample_order import order_body

pytestmark = [pytest.mark.not_in_ci, pytest.mark.slow]


@pytest.mark.parametrize("name", RIVALS)
def test_a_rival_sells_one_copy_for_each_approved_key(name: str) -> None:
    if why := SIDES[name].why_skipped():
        pytest.skip(why)
    with (
        SIDES[name].start() as shop,
        httpx.Client(base_url=f"http://127.0.0.1:{shop.port}", timeout=120, trust_env=False) as client,
    ):

        def order(key: str, title: str) -> dict[str, str]:
            return client.post("/checkout", json=order_body((title, 1)), headers={"Idempotency-Key": key}).json()

        assert order("unknown", "No Such Book")["status"] == REJECTED
        responses = {key: order(key, TITLES[0]) for key in "abcdefghij"}
        approved = {key: response for key, response in responses.items() if response["status"] == APPROVED}
        assert approved
        assert {key: order(key, TITLES[0]) for key in approved} == approved
        assert shop.approved_ids() == set(approved)
        assert shop.copies_sold() == len(approved)
