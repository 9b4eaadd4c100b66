"""A bookseller opens a shop and runs it for a day, with no command after the first login.

The morning is spent at a desk, and the afternoon on a phone. Every page is checked at both sizes. Every field that
takes free text gets markup, which must stay text.
"""

import csv
import io
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import httpx
import pytest
from PIL import Image
from playwright.sync_api import Browser, FilePayload, expect

from bookstore.testing.running import RunningSystem
from tests.support.back_office.bookseller import MARKUP, PHONE, Bookseller, marked
from tests.support.chromium import TIMEOUT_MS, follow, needs_chromium
from tests.support.fake_stripe import FakeStripe
from tests.support.frontend.visit import number_on_order_page, open_shop, order
from tests.support.mail_server import MailServer
from tests.support.shop import ONE_NODE, WITHOUT_MODEL
from tests.support.waiting import eventually

# Not in CI: it takes minutes. In CI, test_first_order.py opens a shop, and follows one order in a browser.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, needs_chromium]

EMMA, ISBN = f"Emma {MARKUP}", "9780141439587"
MARY, TOM = "mary@example.org", "tom@example.org"
TRACKING = "https://post.example/track/RR123"
# The column "Price" is what the books cost the shop, so the automatic mapping is wrong.
BOOK_LIST = f"Title,Author,Price,Ticket,Copies\nKokoro,Soseki {MARKUP},4.00,9.00,3\nAtlas,Blaeu,200,450.00,1\n"


@pytest.fixture
def stripe() -> Iterator[FakeStripe]:
    """A sandbox's payments would count as simulated money."""
    with FakeStripe(is_live=True) as stripe:
        yield stripe


@pytest.fixture
def system(tmp_path: Path, stripe: FakeStripe, mail: MailServer) -> Iterator[RunningSystem]:
    # At this score, the price of the atlas alone causes a review.
    variables = {"STRIPE_SECRET_KEY": stripe.key, "STRIPE_API_BASE": stripe.url, "FRAUD_REVIEW_SCORE": "20"}
    variables |= mail.environment | ONE_NODE | WITHOUT_MODEL
    with RunningSystem(tmp_path / "data", variables, is_empty=True) as system:
        yield system


def test_a_day_in_the_shop(system: RunningSystem, stripe: FakeStripe, mail: MailServer, browser: Browser) -> None:
    owner = Bookseller(browser)
    log_in(owner, system.back_office_link())
    describe_the_shop(owner, system.page_url)
    add_books(owner)
    go_live(owner)
    serve_at_the_counter(owner)
    shop_url = f"{system.orchestrator_url}/shop"
    eventually(lambda: "prepayment" in httpx.get(shop_url, trust_env=False, timeout=60).text, "the storefront is live")
    by_card = buy(browser, system, EMMA, 2, name=f"Mary {MARKUP}", contact=MARY, by_card=True)
    by_transfer = buy(browser, system, "Atlas", 1, name="Tom Brown", contact=TOM, by_card=False)

    owner.page.set_viewport_size(PHONE)
    owner.open("Today")
    owner.reloads_until("£40.40 from 2 paid orders", "To pack\n1", "Unpaid\n1")
    expect(owner.main).not_to_contain_text("€")
    owner.look("today")
    approve_and_mark_paid(owner, by_transfer)
    correct_and_ship(owner, by_card)
    shipped = mail.wait_for(to=MARY, subject=f"Order {by_card} has been shipped", timeout_s=TIMEOUT_MS / 1_000)
    assert TRACKING in shipped.text
    assert "2 Castle Street" in shipped.text
    refund_and_erase(owner, by_card)
    assert [(entry.payments, entry.refunds) for entry in stripe.ledger().values()] == [([2790], [1250])]
    close_the_day(owner)
    take_a_call(owner, mail)
    owner.page.context.close()
    assert owner.defects == []


def log_in(owner: Bookseller, link: str) -> None:
    owner.page.goto(link)
    owner.look("password")
    owner.fill({"New password": MARKUP, "Repeat the password": MARKUP})
    owner.press("Set password", "Low stock")
    owner.page.get_by_role("button", name="Log out").click()
    owner.fill({"Password": MARKUP, "Your name (optional)": MARKUP})
    owner.look("login")
    owner.press("Log in", "Low stock")
    owner.reloads_until("Your shop is in test mode", "nothing to pack")
    owner.look("today-empty")
    for entry, text in {"Orders": "No orders yet", "Books": "Add your first books", "Accounts": "No sales"}.items():
        owner.open(entry)
        owner.sees(text)
        owner.look(f"{entry.lower()}-empty")


def describe_the_shop(owner: Bookseller, url: str) -> None:
    owner.open("Settings", "Enter your shop’s details")
    owner.fill(marked("Shop name", "Postal address", "Email address", "Phone", "Web address", "Time zone"))
    owner.press("Save", "is not one plain email address")
    owner.look("details")
    contact = {"Email address": "orders@lantern-books.example", "Phone": f"01632 {MARKUP}", "Web address": url}
    owner.fill(contact | {"Time zone": "Europe/London"})
    owner.press("Save", "Saved Shop details")
    expect(owner.page.get_by_label("Shop name")).to_have_value(f"Shop name {MARKUP}")

    owner.follow("Currency and delivery")
    owner.page.get_by_label("Currency", exact=True).select_option("GBP")
    for remove in owner.page.get_by_label("Remove this option").all():
        remove.check()
    owner.page.get_by_text("Add a delivery option").click()
    option = marked("Name") | {"Countries": "United Kingdom", "Price": "2.90"}
    owner.fill(option, owner.page.get_by_role("group", name="New option"))
    owner.press("Save", "Saved Currency and delivery")
    owner.look("delivery")

    owner.follow("Tax")
    owner.page.get_by_label("Add a country").select_option(label="Ireland")
    owner.fill({"Standard rate (%)": "0", "Its rate (%)": "9"})
    owner.press("Save", "Saved Tax: Standard rate (%), Ireland")
    owner.look("tax")

    owner.follow("Policies")
    owner.fill(marked("Terms of sale", "Returns policy", "Privacy policy"))
    owner.press("Save", "Saved Policies")
    owner.look("policies")


def add_books(owner: Bookseller) -> None:
    page = owner.page
    owner.open("Books", "Add book")
    owner.fill({"Title": EMMA, "ISBN": ISBN, "Price": "12.50", "Copies": "5"})
    owner.fill(marked("Author", "Description", "Condition", "SKU", "Shelf location", "Publisher", "Format", "Subjects"))
    owner.look("new-book")
    owner.press("Add book", "with 5 in stock")
    owner.open("Books", EMMA)
    Image.new("RGB", (400, 600), "teal").save(cover := io.BytesIO(), "PNG")
    page.get_by_label("Cover image").set_input_files(FilePayload(name="a.png", mimeType="", buffer=cover.getvalue()))
    owner.press("Upload cover", "Uploaded a cover")
    owner.fill({"Year": "1815"})
    owner.press("Save", "Saved")
    owner.look("book")

    owner.open("Books", "Import")
    owner.look("import")
    file = FilePayload(name="<u data-typed>.csv", mimeType="text/csv", buffer=BOOK_LIST.encode())
    page.get_by_label("File").set_input_files(file)
    owner.press("Upload and preview", "What do these columns mean?")
    owner.look("import-columns")
    page.get_by_label("Ticket", exact=True).select_option(label="Price")
    owner.press("Preview the changes", "£9.00, 3 copies")
    owner.look("import-preview")
    owner.press("Import 2 changes", "Import finished")
    owner.look("import-finished")
    owner.follow("View books")
    owner.sees("3 books")
    owner.look("books")
    owner.fill({"Search books": f"Soseki {MARKUP}"})
    owner.press("Search", "1 book")
    owner.sees("Kokoro")


def go_live(owner: Bookseller) -> None:
    owner.open("Settings")
    owner.sees("6 of 9 steps done", "Source: VAT Regulations 1995")
    owner.look("setup-guide")
    owner.follow("Set up payments")
    owner.page.get_by_label("Card, through Stripe").check()
    owner.page.get_by_label("Bank transfer").check()
    owner.fill(marked("Account holder", "Other account details"))
    owner.press("Save", "Ready to go live?")
    expect(owner.main).not_to_contain_text("Stripe is not connected")
    owner.look("going-live")
    owner.press("Go live", "Your shop is live")


def serve_at_the_counter(owner: Bookseller) -> None:
    """Uses only the keyboard, as a barcode scanner does."""
    keyboard, field = owner.page.keyboard, owner.page.get_by_label("ISBN, SKU or title")

    def scan(code: str, then: str) -> None:
        expect(field).to_be_focused()
        keyboard.type(f"{code}\n")
        owner.sees(then)

    def press(*keys: str) -> None:
        for key in keys:
            keyboard.press(key)

    owner.open("Counter")
    owner.page.wait_for_load_state()
    scan(ISBN, "Total £12.50")
    scan(ISBN, "Total £25.00")
    owner.look("basket")
    press("Tab", "Tab", "3", "0", "Tab", "Enter")
    owner.sees("change due £5.00", "Sold 2 copies for £25.00 in cash, as order")
    press("Shift+Tab", "Shift+Tab", "ArrowRight", "Tab", "Tab")
    scan(ISBN, "2 sold")
    press("Tab", "Tab", "Tab", "Enter")
    owner.sees("back £12.50 in cash")
    owner.look("return")
    press("Shift+Tab", "Shift+Tab", "ArrowRight", "Tab", "3", "Tab")
    scan(ISBN, f"3 copies of “{EMMA}”")
    owner.sees("7 in stock")
    scan(f"Nothing {MARKUP}", "No book found")
    owner.look("counter")
    owner.follow("Today’s takings")
    owner.sees("Takings £12.50")
    owner.look("takings")


def take_a_call(owner: Bookseller, mail: MailServer) -> None:
    owner.open("Counter", "Telephone order")
    owner.fill({"ISBN, SKU or title": ISBN, "Email or phone": "ada@example.org"} | marked("Name"))
    owner.press("Add book", "In this order")
    owner.press("Show total", "Total £12.50")
    owner.look("telephone")
    owner.press("Place order", "Entered telephone order")
    assert "£12.50" in mail.wait_for(to="ada@example.org", timeout_s=TIMEOUT_MS / 1_000).text


def buy(
    browser: Browser, system: RunningSystem, title: str, copies: int, *, name: str, contact: str, by_card: bool
) -> str:
    """Orders on the storefront, and returns the order number."""
    page = open_shop(browser, system, locale="en-GB")
    page.locator("#book-list .book", has_text=title).get_by_role("button").click(click_count=copies)
    follow(page.get_by_role("link", name=f"Basket {copies}"))
    address = {"Street": f"1 High Street {MARKUP}", "Postal code": "SY1 1SP", "City": "Shrewsbury"}
    for label, value in {"Name": name, "Email or phone": contact, **address}.items():
        page.get_by_label(label, exact=True).fill(value)
    page.get_by_label("Country").select_option(index=1)
    if not by_card:
        page.get_by_label("Bank transfer in advance").check()
    order(page)
    if by_card:
        page.get_by_role("button", name="Pay", exact=True).click()
        expect(page.locator("#order-state")).to_contain_text(" paid")
    number = number_on_order_page(page)
    expect(page.locator("[data-typed]")).to_have_count(0)
    page.context.close()
    return number


def approve_and_mark_paid(owner: Bookseller, number: str) -> None:
    owner.follow(number)
    owner.sees("This order may be fraudulent")
    owner.look("order-to-review")
    owner.press("Record payment", f"£452.90 for order {number}")
    owner.sees("is paid")
    expect(owner.page.get_by_role("button", name="Mark as shipped")).to_have_count(0)
    owner.press("Approve order", f"Approved order {number}")
    owner.press("Mark as shipped", f"{number} as shipped")


def correct_and_ship(owner: Bookseller, number: str) -> None:
    owner.open("Orders")
    owner.look("orders")
    owner.fill({"Search orders": MARY})
    owner.press("Search", number)
    expect(owner.main).not_to_contain_text("Tom Brown")
    owner.follow(number)
    owner.follow("Edit address")
    owner.fill({"Street address": f"2 Castle Street {MARKUP}"} | marked("Name", "City", "State or county"))
    owner.look("address")
    owner.press("Save address", "Corrected the address")
    owner.follow("Print packing slip")
    owner.sees(f"2 Castle Street {MARKUP}", *marked("Postal address", "Author", "Condition", "Shelf location").values())
    owner.look("slips")
    owner.page.get_by_text("Add tracking numbers or links").click()
    owner.page.get_by_label(f"Tracking for {number}").fill(TRACKING)
    owner.press("Mark 1 order as shipped", "Marked 1 order as shipped.")


def refund_and_erase(owner: Bookseller, number: str) -> None:
    owner.open("Orders", number, "Refund")
    owner.fill(marked("Reason for the refund"))
    owner.page.get_by_label(f"Copies of {EMMA}").fill("1")
    owner.press("Refund", "Refund £12.50 ")
    owner.look("refund")
    owner.press("Yes, refund £12.50", f"£12.50 for order {number}.")
    owner.reloads_until("Partly refunded")
    owner.sees(f"Reason for the refund {MARKUP}")
    expect(owner.page.locator("#entries")).to_contain_text("· Stripe")
    expect(owner.page.locator("#entries")).not_to_contain_text("Stripe · Stripe")
    owner.look("order")
    owner.page.get_by_text("Erase personal data").click()
    owner.press("Erase customer", "data was erased")
    for text in (MARY, "Castle Street", "Reason for the refund"):
        expect(owner.main).not_to_contain_text(text)


def close_the_day(owner: Bookseller) -> None:
    owner.open("Accounts")
    # The day may have begun in another month.
    owner.fill({"First day": str(datetime.now(UTC).date() - timedelta(days=1))})
    with owner.page.expect_navigation():
        owner.page.get_by_role("button", name="Show totals").click()
    owner.reloads_until("Net sales\n£480.80")
    owner.look("accounts")
    with owner.page.expect_download() as download:
        owner.page.get_by_role("button", name="Download CSV").click()
    rows = csv.DictReader(download.value.path().read_text(encoding="utf-8-sig").splitlines())
    assert [row["net"] for row in rows] == ["12.50", "15.40", "452.90"]
    owner.open("Activity")
    owner.sees("Your shop is live", f"{MARKUP}, from 127.0.0.1")
    expect(owner.main).not_to_contain_text(MARY)
    owner.look("activity")
