"""Follows docs/shop/open_a_shop.md, with the guide's own files and commands, from an empty shop to a partial refund."""

import re
import shlex
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import httpx
import pytest
import tomlkit
from playwright.sync_api import Browser, expect

from bookstore.launcher.owner_secrets import OWNER_SECRETS
from bookstore.testing.running import RunningSystem
from tests.support.chromium import TIMEOUT_MS, follow, needs_chromium
from tests.support.command import output_of
from tests.support.fake_stripe import FakeStripe
from tests.support.frontend.visit import defects_of, number_on_order_page, open_shop, order
from tests.support.mail_server import MailServer
from tests.support.shop import ONE_NODE, WITHOUT_MODEL
from tests.support.waiting import eventually

pytestmark = [pytest.mark.system, needs_chromium]

GUIDE = (Path(__file__).parents[3] / "docs/shop/open_a_shop.md").read_text(encoding="utf-8")
CUSTOMER = "mary@example.org"


@dataclass(frozen=True)
class Case:
    # Which of the guide's two variants to use.
    variant: int
    address: dict[str, str]
    price: str
    total: str
    tax_note: str
    total_at_stripe: str
    # The currency, the payments and the refunds in Stripe's ledger.
    ledger: tuple[str, list[int], list[int]]


POUNDS = Case(
    variant=0,
    address={"Street": "1 High Street", "Postal code": "SY1 1SP", "City": "Shrewsbury"},
    price="£12.50",
    total="£28.40",
    tax_note="",
    total_at_stripe="28.40 GBP",
    ledger=("gbp", [2840], [1250]),
)
YEN = Case(
    variant=1,
    address={
        "Street": "2-1 Marunouchi",
        "Postal code": "100-0005",
        "City": "Chiyoda",
        "State or county (optional)": "Tokyo",
    },
    price="¥1,250",
    total="¥3,000",
    tax_note="Includes ¥273 tax (10%).",
    total_at_stripe="3000 JPY",
    ledger=("jpy", [3000], [1250]),
)


def blocks(language: str) -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", GUIDE, re.DOTALL)


def run(commands: str, system: RunningSystem, directory: Path) -> str:
    """Runs the lines of a console block, and returns their output."""
    output = ""
    for line in commands.splitlines():
        arguments = shlex.split(line.removeprefix("$ bookstore "), comments=True)
        paths = [str(directory / word) if (directory / word).is_file() else word for word in arguments]
        output += output_of(system.data_directory, *paths)
    return output


@pytest.fixture
def system(tmp_path: Path, stripe: FakeStripe, mail: MailServer) -> Iterator[RunningSystem]:
    """The shop of the guide's first step, on free ports."""
    variables = {"STRIPE_API_BASE": stripe.url, **mail.environment, **ONE_NODE, **WITHOUT_MODEL}
    for name, value in {"STRIPE_SECRET_KEY": stripe.key, "SMTP_URL": mail.url}.items():
        OWNER_SECRETS[name].store(tmp_path / "data", value)
        variables |= {name: "", f"{name}_FILE": ""}
    with RunningSystem(tmp_path / "data", variables, is_empty=True) as system:
        yield system


# Each case starts a shop, so CI runs only the one whose currency has no decimals.
@pytest.mark.parametrize("case", [pytest.param(POUNDS, marks=pytest.mark.slow), YEN], ids=["pounds", "yen"])
def test_guide_leads_to_a_paid_packed_and_partly_refunded_order(
    system: RunningSystem, stripe: FakeStripe, mail: MailServer, browser: Browser, tmp_path: Path, *, case: Case
) -> None:
    settings = tomllib.loads(blocks("toml")[0]) | tomllib.loads(blocks("toml")[case.variant])
    (tmp_path / "shop.toml").write_text(tomlkit.dumps(settings | {"url": system.page_url}), encoding="utf-8")
    (tmp_path / "books.csv").write_text(blocks("csv")[case.variant], encoding="utf-8")
    _start, describe, add_books, pack_and_refund = blocks("console")
    run(describe + add_books, system, tmp_path)
    # The orchestrator polls the database once a second. A page that is opened too early never shows the new books.
    eventually(lambda: "Emma" in httpx.get(system.page_url, trust_env=False).text, "the storefront lists the books")

    page = open_shop(browser, system)
    defects = defects_of(page)
    expect(page).to_have_title("Lantern Books")
    emma = page.locator("#book-list .book", has_text="Emma")
    expect(emma.locator(".price")).to_have_text(case.price)
    emma.get_by_role("button").click(click_count=2)
    follow(page.get_by_role("link", name="Basket 2"))
    for label, value in {"Name": "Mary Webb", "Email or phone": CUSTOMER, **case.address}.items():
        page.get_by_label(label, exact=True).fill(value)
    page.get_by_label("Country").select_option(index=1)
    expect(page.locator("#total")).to_have_text(case.total)
    expect(page.locator("#total-note")).to_have_text(case.tax_note)
    assert case.total in GUIDE
    order(page)

    expect(page.locator("#amount")).to_have_text(case.total_at_stripe)
    page.get_by_role("button", name="Pay", exact=True).click()
    bill = page.locator("#order-state")
    expect(bill).to_contain_text(f"{case.total} paid")
    number = number_on_order_page(page)

    def mailed(subject: str, to: str = CUSTOMER) -> str:
        return mail.wait_for(to=to, subject=subject, timeout_s=TIMEOUT_MS / 1_000).text

    assert case.total in mailed(f"Receipt for order {number}")
    assert case.total in mailed(f"New order {number}", to=settings["email"])

    assert number in run(pack_and_refund.replace("001-041", number), system, tmp_path)
    (slips,) = (system.data_directory / "packing").glob("*.html")
    assert case.address["Street"] in slips.read_text(encoding="utf-8")
    assert "Emma" in mailed(f"Order {number} has been shipped")
    assert case.price in mailed(f"Refund for order {number}")
    page.reload()
    expect(bill).to_contain_text(f"refunded {case.price}")
    expect(bill).to_contain_text("Your order has been shipped")
    page.get_by_role("link", name="Lantern Books").click()
    expect(emma.locator(".stock")).to_have_text("Only 4 left")
    assert [(entry.currency, entry.payments, entry.refunds) for entry in stripe.ledger().values()] == [case.ledger]
    for subject, title, total in (
        ("Receipt", "Invoice TEST-INV-000001", case.total),
        ("Refund", "Credit note TEST-CN-000001", f"-{case.price}"),
    ):
        lines = mailed(f"{subject} for order {number}").splitlines()
        assert page.goto(lines[lines.index(f"{title}:") + 1]).headers["cache-control"] == "no-store"
        expect(page.get_by_role("article")).to_contain_text(
            re.compile(f"{title}.*Mary Webb.*Gross total{total}", re.DOTALL)
        )
    page.context.close()
    assert defects == []
