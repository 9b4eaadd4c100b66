"""A live shop with the default timeouts, whose dependencies are all healthy but slow."""

import asyncio
import html
import json
import re
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import httpx
import pytest

from bookstore.shop.rules.record.bill import BillState
from bookstore.shop.sales import orders
from tests.support.command import output_of
from tests.support.fake_generative_ai import FakeGenerativeAi, like_a_model
from tests.support.fake_stripe import FakeStripe
from tests.support.mail_server import MailServer
from tests.support.model import model_files
from tests.support.postgres import distant, running_postgres
from tests.support.shop import ONE_NODE
from tests.support.suggestions.examples import direction
from tests.support.suggestions.service_process import store_vectors
from tests.support.waiting import eventually
from tests.support.whole_shop.live_shop import LiveShop, live_shop
from utils.catalogue import load_catalogue
from utils.rpc.blocking import BlockingRuntime

# Not in CI: it starts a shop of its own, for a rare condition.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]
PASSWORD = "correct horse battery"
# Its author has no other book, and the nearest books share no subject with it, so only the vectors rank them.
BOUGHT = next(book for book in load_catalogue() if book.title == "Dune")
UNRELATED = [book for book in load_catalogue()[30:] if set(book.subjects).isdisjoint(BOUGHT.subjects)]
# These books have different authors. Each is further from BOUGHT than the one before it, and all others are far.
NEAREST = list({book.author: book for book in UNRELATED}.values())[:20]
VECTORS = {book.title: direction(-1, rank / 100) for rank, book in enumerate(load_catalogue())} | {
    book.title: direction(1, rank / 10) for rank, book in enumerate((BOUGHT, *NEAREST))
}


@pytest.fixture
def model() -> Iterator[FakeGenerativeAi]:
    with closing(BlockingRuntime()) as runtime:
        fake = runtime.run(FakeGenerativeAi().__aenter__())
        fake.reply = like_a_model(1.5, risk=50)
        yield fake
        runtime.run(fake.__aexit__())


def test_a_slow_shop_sells_with_the_models_score_and_books_and_reports_no_fault(
    model: FakeGenerativeAi, tmp_path: Path
) -> None:
    data = tmp_path / "shop"
    with ExitStack() as stack:
        stripe = stack.enter_context(FakeStripe(is_live=True, latency_s=1.5))
        mail = stack.enter_context(MailServer(greeting_delay_s=5))
        postgres = stack.enter_context(running_postgres())
        asyncio.run(store_vectors(postgres, VECTORS))
        database = {"DATABASE_URL": stack.enter_context(distant(postgres, round_trip_s=0.08)).url}
        google = {"GOOGLE_API_KEY": "not-a-key", "GOOGLE_API_BASE_URL": model.url, "GOOGLE_IN_LIVE_SHOP": "on"}
        environment = ONE_NODE | {"EMBEDDER_DIR": str(model_files())} | google | stripe.environment | mail.environment
        shop = stack.enter_context(live_shop(data, environment, {"order_queue_1": database, "suggestions": database}))
        # Backups read the launcher's own PostgreSQL, which will lack the order.
        eventually(lambda: list(tmp_path.glob("shop-backups/**/*.backup")), "the first backup is written")
        # The start can overload a small machine, which is no fault of a dependency.
        complaints_at_start = complaints(shop)

        order_id, payment_page = shop.order(BOUGHT.title)
        stripe.pay(payment_page)
        suggested = [book["title"] for book in shop.status(order_id)["suggestedBooks"]]
        shop.wait_for(order_id, BillState.PAID)

        # The fake model prefers the last of pgvector's candidates.
        assert suggested == [book.title for book in reversed(NEAREST)][:5]
        assert [line["source"] for line in logged(shop, "suggestions") if line["event"] == "books suggested"] == ["ai"]
        record = orders.get_order(shop.library, order_id)
        assert record.risk_score == 15
        assert len(model.received) == 2

        mail.wait_for(to="orders@quay-books.example", subject="New order")
        mail.wait_for(to="ada.lovelace@example.com", subject="Receipt")
        today = today_page(shop)
        assert "To pack 1 Unpaid 0 Needs attention 0 Sales today £12.99" in today
        assert "Nothing needs" in today
        assert output_of(data, "status").splitlines()[-1].startswith("all "), "nothing follows the table"
        assert "Warning" not in (data / "up.log").read_text()
        assert complaints(shop) == complaints_at_start


def logged(shop: LiveShop, process: str) -> list[dict[str, Any]]:
    text = (shop.system.data_directory / "logs" / f"{process}.log").read_text()
    return [json.loads(line) for line in re.findall(r"^\{.*\n", text, re.MULTILINE)]


def complaints(shop: LiveShop) -> list[dict[str, Any]]:
    lines = (line for process in shop.system.state.processes for line in logged(shop, process.name))
    return [line for line in lines if line["level"] != "info"]


def today_page(shop: LiveShop) -> str:
    with httpx.Client(timeout=120, trust_env=False) as browser:
        link = shop.system.back_office_link()
        token = re.findall(r'name="csrf_token" value="(.*?)"', browser.get(link).text)[0]
        browser.post(link, data={"csrf_token": token, "password": PASSWORD, "repeated": PASSWORD})
        return html.unescape(" ".join(re.sub("<.*?>", " ", browser.get(shop.system.back_office).text).split()))
