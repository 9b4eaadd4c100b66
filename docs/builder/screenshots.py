"""Takes the manual's screenshots: one of the demonstration shop, and the others on an invented shop's first day."""

import argparse
import csv
import io
import json
import tempfile
import tomllib
from pathlib import Path
from typing import Final

import httpx2
import tomlkit
from PIL import Image
from playwright.sync_api import Browser, FilePayload, Page, ViewportSize, expect

from bookstore.testing.running import RunningSystem
from tests.support.back_office.bookseller import Bookseller
from tests.support.chromium import follow, launched_chromium
from tests.support.command import output_of
from tests.support.environment import isolate
from tests.support.fake_stripe import FakeStripe
from tests.support.frontend.visit import number_on_order_page, open_shop, order, shown_total
from tests.support.mail_server import MailServer
from tests.support.shop import ONE_NODE, WITHOUT_MODEL
from tests.support.waiting import eventually

ROOT: Final = Path(__file__).parents[2]
WIDTH: Final = 1200
# The copies of each sample book that the invented shop starts with.
STOCK: Final = {
    "Emma": 9,
    "Jane Eyre": 6,
    "Middlemarch": 4,
    "Moby-Dick": 5,
    "The Hobbit": 12,
    "Dracula": 4,
    "Mrs Dalloway": 3,
    "Silent Spring": 7,
    "Things Fall Apart": 5,
    "Treasure Island": 8,
}
# Each order has a customer, a basket, and whether it is paid by card.
ORDERS: Final = (
    ("Mary Webb", {"Emma": 2, "Jane Eyre": 1}, True),
    ("Tom Brown", {"Middlemarch": 1}, False),
    ("Priya Shah", {"The Hobbit": 1, "Treasure Island": 1}, True),
    ("Owen Price", {"Emma": 1}, False),
    ("Grace Okafor", {"Mrs Dalloway": 1}, True),
)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m docs.builder.screenshots", description=__doc__)
    parser.add_argument("folder", type=Path, help="where to write the PNG files")
    folder = parser.parse_args().folder
    folder.mkdir(parents=True, exist_ok=True)
    # A sandbox's payments would be labelled as simulated money.
    with tempfile.TemporaryDirectory() as directory, FakeStripe(is_live=True) as stripe, MailServer() as mail:
        variables = ONE_NODE | WITHOUT_MODEL | mail.environment
        variables |= {"STRIPE_SECRET_KEY": stripe.key, "STRIPE_API_BASE": stripe.url}
        with RunningSystem(Path(directory, "demonstration"), variables) as system, launched_chromium() as browser:
            page = open_shop(browser, system, {"Pride and Prejudice": 1, "The Great Gatsby": 2})
            shown_total(page)
            _save(page, folder / "page.png", 900, width=1440)
        with RunningSystem(Path(directory, "shop"), variables, is_empty=True) as system, launched_chromium() as browser:
            owner = Bookseller(browser)
            _open_the_shop(owner, system, folder)
            _save(open_shop(browser, system), folder / "storefront.png", 736)
            numbers = [_buy(browser, system, name, basket, by_card=by_card) for name, basket, by_card in ORDERS]
            _run_the_shop(owner, numbers[0], folder)


def _open_the_shop(owner: Bookseller, system: RunningSystem, folder: Path) -> None:
    settings = tomllib.loads((ROOT / "docs/shop.example.toml").read_text(encoding="utf-8"))
    # Parcels to other countries would add legal duties, of which Today would remind the owner.
    settings["delivery"] = [each for each in settings["delivery"] if each.get("countries", ["GB"]) == ["GB"]]
    settings |= {"url": system.page_url, "tax": {"percent": "0"}}
    payment = settings.pop("payment") | {"stripe": {}}
    _import_settings(system, settings)

    owner.page.goto(system.back_office_link())
    password = "a heron on the weir"  # noqa: S105 the shop is temporary
    owner.fill({"New password": password, "Repeat the password": password})
    owner.press("Set password", "Low stock")
    owner.page.get_by_role("button", name="Log out").click()
    owner.fill({"Password": password, "Your name (optional)": "Helen"})
    owner.press("Log in", "Low stock")
    owner.open("Settings")
    _save(owner.page, folder / "setup.png", 654)

    owner.open("Books", "Import")
    owner.page.get_by_label("File").set_input_files(_book_list())
    owner.press("Upload and preview", "Nothing has been changed yet.")
    _save(owner.page, folder / "import.png", 700)
    owner.press(f"Import {len(STOCK)} changes", "Import finished")

    _import_settings(system, settings | {"payment": payment})
    shop_url = f"{system.orchestrator_url}/shop"
    eventually(lambda: "prepayment" in httpx2.get(shop_url, trust_env=False, timeout=60).text, "the storefront is live")


def _run_the_shop(owner: Bookseller, paid_order: str, folder: Path) -> None:
    page = owner.page
    owner.open("Counter")
    for title in ("Emma", "Silent Spring"):
        owner.fill({"ISBN, SKU or title": _sku(title)})
        page.keyboard.press("Enter")
        owner.sees(title)
    _save(page, folder / "counter.png", 640)
    owner.press("Cash", "Sold 2 copies")

    owner.open("Orders", paid_order)
    _save(page, folder / "order.png", 798)
    owner.open("Books", "Emma")
    _save(page, folder / "book.png", 714)
    owner.open("Today")
    owner.reloads_until("Nothing needs your attention.", "from 4 paid orders", "Last backup")
    # The backup is in a temporary folder of the machine that takes the screenshots.
    page.get_by_text("Last backup").evaluate(
        r"line => line.innerHTML = line.innerHTML.replace(/\/[^<>]*bookstore-backups\/[^/]*/, '/mnt/backups')"
    )
    _save(page, folder / "today.png", 574)

    owner.open("Orders", paid_order, "Refund")
    owner.fill({"Copies of Emma": "1", "Reason for the refund": "Ordered twice by mistake"})
    _save(page, folder / "refund.png", 900)
    owner.press("Refund", "It cannot be undone.")
    follow(page.get_by_role("button", name="Yes, refund"))
    owner.reloads_until("Partly refunded")
    owner.open("Accounts")
    owner.reloads_until("Refunds")
    _save(page, folder / "accounts.png", 784)


def _import_settings(system: RunningSystem, settings: dict[str, object]) -> None:
    file = system.data_directory.with_name("shop.toml")
    file.write_text(tomlkit.dumps(settings), encoding="utf-8")
    output_of(system.data_directory, "settings", "import", file, "--yes")


def _sku(title: str) -> str:
    return f"HQ-{101 + list(STOCK).index(title)}"


def _book_list() -> FilePayload:
    samples = {book["title"]: book for book in json.loads((ROOT / "utils/catalogue/books.json").read_bytes())}
    writer = csv.writer(text := io.StringIO())
    writer.writerow(("Title", "Author", "Price", "Copies", "SKU", "Shelf", "Year", "Subjects", "Description"))
    for number, (title, copies) in enumerate(STOCK.items(), 1):
        book = samples[title]
        offer = (f"{book['price_cents'] / 100:.2f}", copies, _sku(title), f"A{number}")
        writer.writerow((title, book["author"], *offer, book["year"], ", ".join(book["subjects"]), book["description"]))
    return FilePayload(name="books.csv", mimeType="text/csv", buffer=text.getvalue().encode())


def _buy(browser: Browser, system: RunningSystem, name: str, basket: dict[str, int], *, by_card: bool) -> str:
    """Orders on the storefront, and returns the order number."""
    page = open_shop(browser, system, locale="en-GB")
    for title, copies in basket.items():
        page.locator("#book-list .book", has_text=title).get_by_role("button").click(click_count=copies)
    follow(page.get_by_role("link", name=f"Basket {sum(basket.values())}"))
    contact = f"{name.lower().replace(' ', '.')}@example.org"
    # Five customers at one address would cause a fraud review.
    street = f"12 {name.rsplit(maxsplit=1)[-1]} Street"
    address = {"Street": street, "Postal code": "SY1 1SP", "City": "Shrewsbury"}
    for label, value in {"Name": name, "Email or phone": contact, **address}.items():
        page.get_by_label(label, exact=True).fill(value)
    page.get_by_label("Country").first.select_option(label="United Kingdom")
    if not by_card:
        page.get_by_label("Bank transfer in advance").check()
    order(page)
    if by_card:
        page.get_by_role("button", name="Pay", exact=True).click()
        expect(page.locator("#order-state")).to_contain_text(" paid")
    number = number_on_order_page(page)
    page.context.close()
    return number


def _save(page: Page, file: Path, height: int, *, width: int = WIDTH) -> None:
    """Saves the top of the page with a palette of 256 colours, which keeps the repository small."""
    page.set_viewport_size(ViewportSize(width=width, height=height))
    page.mouse.move(0, 0)
    page.evaluate("scrollTo(0, 0)")
    page.wait_for_load_state("networkidle")
    image = Image.open(io.BytesIO(page.screenshot(animations="disabled"))).convert("RGB")
    image.quantize(method=Image.Quantize.MAXCOVERAGE, kmeans=1).save(file, optimize=True)
    print(file, flush=True)


if __name__ == "__main__":
    isolate()
    main()
