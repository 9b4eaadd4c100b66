"""A bookseller opens a German shop by the setup guide, and then a French one. Each legal duty is met or warned about.

A customer of the German shop goes from a filtered list to a paid order, opens it on another device, and withdraws.
Every page of that shop must pass axe on a phone and at a desk, fit both screens, and have no word beyond the German
catalogue and the shop's own data. Every text of the shop and of the customer has markup, which must stay text.
"""

import io
import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from zoneinfo import ZoneInfo

import httpx
import pytest
import tomlkit
from babel import Locale
from PIL import Image, ImageDraw
from playwright.sync_api import Browser, FilePayload, Page, expect

from bookstore.testing.running import RunningSystem
from tests.support.back_office.bookseller import DESKTOP, PHONE, Bookseller
from tests.support.chromium import TIMEOUT_MS, hook, needs_chromium, new_page, press, save_screenshot, violations
from tests.support.command import output_of
from tests.support.fake_stripe import FakeStripe
from tests.support.frontend.visit import defects_of, number_on_order_page
from tests.support.mail_server import MailServer, ReceivedMail
from tests.support.pseudo_locale import untranslated
from tests.support.shop import ONE_NODE, WITHOUT_MODEL
from tests.support.waiting import eventually
from utils.domain.order_number import order_number
from utils.i18n.translation import catalogue

# Not in CI: it starts a shop of its own, and the other languages have unit tests.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, needs_chromium]

MARKUP = "<u id=x>"
SETTINGS = {
    "name": f"Buchladen am Fluss {MARKUP}",
    "email": "laden@fluss.example",
    "address": f"Uferweg 3 {MARKUP}\n69117 Heidelberg",
    "currency": "EUR",
    "locale": "de-DE",
    "accent": "#1f5c4d",
    "logo": "logo.png",
    "welcome": f"Neue und gebrauchte Bücher, von uns gelesen und ausgewählt. {MARKUP}",
    "opening_hours": f"Dienstag bis Samstag, 10 bis 18 Uhr {MARKUP}",
    "featured": ["Effi Briest", "Der Process"],
    "texts": dict.fromkeys(
        ("about", "legal_notice", "terms", "returns", "privacy"),
        f"Unser Text. {MARKUP} [Versandkosten](/info/delivery)",
    ),
    "tax": {"percent": "7"},
    "delivery": [
        {"name": f"Post {MARKUP}", "countries": ["DE"], "price": "2.90", "free_from": "30", "time": "2–3 Werktage"}
    ],
}
FRENCH = {
    "name": "Librairie du Quai",
    "email": "bonjour@quai.example",
    "address": "3 quai de Saône\n69002 Lyon\nFrance",
    "locale": "fr-FR",
    "time_zone": "Europe/Paris",
    "texts": {"terms": "Nos conditions."},
    "tax": {"percent": "5.5"},
    "delivery": [{"name": "Colissimo", "countries": ["FR"], "price": "3.00", "free_from": "35"}],
}
TAX_NUMBER = "DE123456789"
NOTICE = {"Title of the notice": f"Gewährleistung {MARKUP}", "Text of the notice": f"Mindestens zwei Jahre. {MARKUP}"}
PUBLISHER = {"Postal address": f"Seeweg 1 {MARKUP}\n14193 Berlin", "Email or web address": "post@aar.example"}
BOOKS = f"""Title,Author,Price,Copies,Subjects,Language,Format,Condition,Description,Publisher
Effi Briest,Theodor Fontane,12.00,9,Roman,de,Paperback,New,Eine junge Frau heiratet zu früh.,Aar {MARKUP}
Der Stechlin {MARKUP},Theodor Fontane,9.50,9,Roman,de,Hardcover,Used - Good,Ein alter Herr am See.,Aar {MARKUP}
Der Process,Franz Kafka,14.00,9,Roman,de,Paperback,New,Jemand wird verhaftet und erfährt nie den Grund.,Aar {MARKUP}
Buch der Lieder,Heinrich Heine {MARKUP},8.00,9,Lyrik {MARKUP},de,Paperback,New,Gedichte über die Liebe.,Aar {MARKUP}
"""
CUSTOMER = {"name": f"Greta Lenz {MARKUP}", "street": "Hauptstraße 12", "street2": f"Hinterhaus {MARKUP}"}
PLACE = {"zip": "10115", "city": "Berlin"}
COMMENT = f"Schon vorhanden. {MARKUP}"
# This also collects what only a screen reader or a closed list would say.
READ_ALL = """() => {
    const copy = document.documentElement.cloneNode(true);
    copy.querySelectorAll("script, style, noscript").forEach((node) => node.remove());
    const walker = document.createTreeWalker(copy, NodeFilter.SHOW_TEXT), texts = [];
    while (walker.nextNode()) texts.push(walker.currentNode.data);
    for (const name of ["aria-label", "alt", "placeholder", "title"])
        copy.querySelectorAll(`[${name}]`).forEach((node) => texts.push(node.getAttribute(name)));
    return texts.join(" ");
}"""


def english_words(text: str) -> list[str]:
    translations = [str(message.string) for message in catalogue("de") if message.id]
    german = Locale("de")
    names = [*german.months["format"]["wide"].values(), german.territories["DE"], german.languages["de"], "UTC"]
    typed = [value for name, value in SETTINGS.items() if isinstance(value, str) and name != "logo"]
    typed += [SETTINGS["texts"]["about"], *(SETTINGS["delivery"][0][name] for name in ("name", "time"))]
    typed += [*NOTICE.values(), *PUBLISHER.values(), TAX_NUMBER]
    books = [re.sub("Paperback|Hardcover|New|Used - Good", "", line) for line in BOOKS.splitlines()[1:]]
    known = [re.sub(r"%\(\w+\)s", "", translation) for translation in translations]
    return untranslated(text, *known, *names, *typed, *books, *CUSTOMER.values(), *PLACE.values(), COMMENT, "INV")


@dataclass
class OpenShop:
    system: RunningSystem
    stripe: FakeStripe
    mail: MailServer
    folder: Path

    def run(self, *arguments: object) -> str:
        return output_of(self.system.data_directory, *arguments)

    def import_settings(self, settings: dict[str, object]) -> str:
        file = self.folder / "shop.toml"
        file.write_text(tomlkit.dumps(settings | {"url": self.system.page_url}), encoding="utf-8")
        return self.run("settings", "import", file, "--yes")

    def wait_until_open(self) -> None:
        url = f"{self.system.orchestrator_url}/shop"

        def is_open() -> bool:
            shown = httpx.get(url, trust_env=False, timeout=60).json()
            return shown.get("live") and shown["paymentMethods"]

        eventually(is_open, "the storefront takes real payments")

    def mailed(self, to: str, subject: str) -> ReceivedMail:
        mail = self.mail.wait_for(to=to, subject=subject, timeout_s=TIMEOUT_MS / 1_000)
        assert english_words(f"{mail.subject} {mail.text}") == []
        assert MARKUP not in mail.html
        return mail


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OpenShop]:
    folder = tmp_path_factory.mktemp("german")
    with FakeStripe(is_live=True) as stripe, MailServer() as mail:
        variables = {"STRIPE_SECRET_KEY": stripe.key, "STRIPE_API_BASE": stripe.url, **mail.environment}
        with RunningSystem(folder / "data", variables | ONE_NODE | WITHOUT_MODEL, is_empty=True) as system:
            shop = OpenShop(system, stripe, mail, folder)
            logo = Image.new("RGBA", (200, 200))
            ImageDraw.Draw(logo).regular_polygon((100, 100, 96), 6, fill="#2f8f78")
            logo.save(folder / "logo.png")
            (folder / "books.csv").write_text(BOOKS, encoding="utf-8")
            shop.run("books", "import", folder / "books.csv", "--yes")
            shop.import_settings(SETTINGS)
            home = system.page_url
            eventually(lambda: 'id="featured"' in httpx.get(home, trust_env=False, timeout=60).text, "the shop is open")
            yield shop


class Device:
    """A customer's phone."""

    def __init__(self, browser: Browser) -> None:
        self.page: Page = new_page(browser, viewport=PHONE)
        self.defects = defects_of(self.page)

    def follow(self, link: str) -> None:
        self.page.get_by_role("link", name=link).first.click()

    def fill(self, values: dict[str, str]) -> None:
        for field, value in values.items():
            self.page.locator(f"#{field}").fill(value)

    def look(self, name: str) -> None:
        page = self.page
        page.wait_for_load_state()
        found = [f"“{word}” is not German" for word in english_words(page.evaluate(READ_ALL))]
        found += ["markup became an element"] * page.locator("u#x").count()
        if page.locator("html").get_attribute("lang") != "de":
            found.append("the page does not declare German")
        for size in (DESKTOP, PHONE):
            page.set_viewport_size(size)
            width = size["width"]
            found += [f"{violation} at {width} px" for violation in violations(page, contrast=size == DESKTOP)]
            if page.evaluate("document.documentElement.scrollWidth") > width:
                found.append(f"the page is wider than {width} px")
            save_screenshot(page, f"german-{name}-{width}", full_page=True)
        self.defects += [f"{name}: {defect}" for defect in found]


def test_a_german_and_a_french_shop_open_by_the_guide(shop: OpenShop, browser: Browser) -> None:
    owner = Bookseller(browser)
    owner.page.goto(shop.system.back_office_link())
    owner.fill(dict.fromkeys(("New password", "Repeat the password"), "ein langes Kennwort"))
    owner.press("Set password", "Low stock")
    open_in_germany(owner)
    shop.wait_until_open()
    go_from_a_filtered_list_to_a_withdrawal(shop, browser)
    warnings = shop.import_settings(FRENCH)
    assert re.search("no tax number.*2025/1960.*Aar.*2023/988.*not legal advice", warnings, re.DOTALL)
    open_in_france(owner)
    shop.wait_until_open()
    visit_the_french_shop(shop, Device(browser))
    owner.page.context.close()
    assert owner.defects == []


def open_in_germany(owner: Bookseller) -> None:
    """Meets every duty. The warning about the till stays."""
    owner.open("Settings")
    owner.sees("a shop in Germany", "UStG § 14(4)", "no time zone", "2025/1960", "2023/988", "not legal advice")
    owner.look("duties")
    owner.follow("Enter your tax number")
    owner.fill({"Tax number": TAX_NUMBER})
    owner.press("Save", "Saved Tax")
    owner.follow("Shop details")
    owner.fill({"Time zone": "Europe/Berlin"})
    owner.press("Save", "Saved Shop details")
    owner.follow("Policies")
    graphic = Image.new("RGB", (1240, 1754), "white")
    ImageDraw.Draw(graphic).text((80, 80), "Gesetzliche Gewaehrleistung\n" * 16, fill="#003399", font_size=80)
    graphic.save(png := io.BytesIO(), "PNG")
    owner.page.get_by_label("Image of the notice").set_input_files(
        FilePayload(name="a.png", mimeType="", buffer=png.getvalue())
    )
    owner.fill(NOTICE)
    owner.press("Save", "Saved Policies")
    owner.follow("Publishers")
    owner.fill(PUBLISHER)
    owner.press("Save", f"Addresses of Aar {MARKUP}")
    owner.look("publishers")
    assert re.findall("Source: (.*)", go_live(owner)) == ["AO § 146a; CGI, Art. 286; RKSV."]


def open_in_france(owner: Bookseller) -> None:
    """Meets the tariff for delivery, and takes orders despite the other warnings."""
    owner.open("Settings")
    owner.sees("a shop in France", "“Colissimo” to France is free from 35,00", "loi 2021-1901")
    owner.follow("Charge the minimum for delivery")
    prices = {"Free from": "", "Flat price from": "35", "Flat price": "0,01"}
    owner.fill(prices, owner.page.get_by_role("group", name="Option 1"))
    owner.press("Save", "Saved Currency and delivery")
    owner.follow("Payments")
    owner.page.get_by_label("Card, through Stripe").check()
    owner.press("Save", "Your shop takes online orders again")
    owner.open("Today")
    owner.reloads_until("fails 4 checks")


def go_live(owner: Bookseller) -> str:
    """Returns the warnings."""
    owner.follow("Payments")
    owner.page.get_by_label("Card, through Stripe").check()
    owner.press("Save", "Ready to go live?")
    warnings = owner.page.locator(".review ul").inner_text()
    owner.press("Go live", "Your shop is live")
    return warnings


def visit_the_french_shop(shop: OpenShop, device: Device) -> None:
    page = device.page
    page.goto(f"{shop.system.page_url}/?q=Process")
    card = page.locator("#book-list .book")
    expect(card.locator(".price-note")).to_have_text("TTC, hors frais de livraison")
    for _ in range(3):
        card.locator(".add-button").click()
    page.locator("a[href='/basket']:visible").first.click()
    expect(page.locator("#total")).to_have_text("42,01 €")
    page.locator("header a[href='/withdraw']").click()
    device.fill({"order-name": "Inès", "order-number": order_number(9_999), "order-email": "ines@example.org"})
    page.locator("#review-withdrawal").click()
    page.locator("#confirm-withdrawal").click()
    mail = shop.mail.wait_for(to="ines@example.org", subject="rétractation", timeout_s=TIMEOUT_MS / 1_000)
    assert "n’indique pas si cette commande existe" in " ".join(mail.text.split())
    page.context.close()
    assert device.defects == []


def go_from_a_filtered_list_to_a_withdrawal(shop: OpenShop, browser: Browser) -> None:
    email = "greta@example.org"
    first, second = Device(browser), Device(browser)
    first.page.goto(shop.system.page_url)
    find_a_book(first)
    number = buy(first, email)
    receipt = shop.mailed(email, f"Bestellung {number}")
    assert "12,40 €" in receipt.text.replace("\N{NO-BREAK SPACE}", " ")
    assert "image/png" in [part.get_content_type() for part in receipt.message.walk()]
    second.page.goto(shop.system.page_url)
    open_the_order(shop, second, number, email)
    withdraw(shop, second, number, email)
    first.page.reload()
    expect(first.page.locator("#order-state")).to_contain_text("Wir haben Ihren Widerruf erhalten")
    for device in (first, second):
        device.page.context.close()
    assert first.defects + second.defects == []


def find_a_book(device: Device) -> None:
    page = device.page
    expect(page.locator("#featured h3")).to_have_text(["Effi Briest", "Der Process"])
    device.look("home")
    device.follow("Impressum")
    expect(page.get_by_role("article")).to_contain_text(f"Unser Text. {MARKUP} Versandkosten")
    expect(page.get_by_role("article").get_by_role("link")).to_have_attribute("href", "/info/delivery")
    device.look("legal-notice")
    page.go_back()
    if not page.locator("#filter-author").is_visible():
        page.locator("#filters > summary").click()
    page.locator("#filter-author").get_by_role("link", name="Theodor Fontane 2").click()
    expect(page.locator("#book-list h3")).to_have_count(2)
    page.locator("#sort").select_option("price")
    expect(page).to_have_url(re.compile("sort=price"))
    page.reload()
    expect(page.locator("#book-list .price")).to_have_text(["9,50 €", "12,00 €"])
    expect(page.locator("#book-list .price-note")).to_have_text(["inkl. MwSt., zzgl. Versandkosten"] * 2)
    device.look("list")
    device.follow("Der Stechlin")
    expect(page.get_by_role("main")).to_contain_text(re.compile("2–3 Werktage.*2,90\\s€", re.DOTALL))
    expect(page.locator("#publisher")).to_contain_text(" ".join(PUBLISHER.values()))
    page.locator(".buy .add-button").click()
    expect(page.locator("#basket-count")).to_have_text("1")
    device.look("book")


def buy(device: Device, email: str) -> str:
    """Returns the order's number."""
    page = device.page
    page.locator("a[href='/basket']:visible").first.click()
    expect(page.locator("#free-delivery")).to_contain_text("20,50 €")
    expect(page.get_by_alt_text(NOTICE["Title of the notice"])).to_have_js_property("naturalWidth", 1240)
    assert page.get_by_alt_text(NOTICE["Title of the notice"]).bounding_box()["height"] <= PHONE["height"] / 4
    expect(hook(page, "submit-button")).to_have_text("Zahlungspflichtig bestellen")
    device.fill({"contact": "greta", "zip": "1011"})
    page.locator("#country").select_option("DE")
    press(page)
    wrong = page.locator("[aria-invalid]")
    expect(wrong).to_have_count(6)
    marked = wrong.evaluate_all("fields => fields.map((field) => field.id)")
    assert marked == ["name", "contact", "street", "zip", "city", "terms"]
    device.look("mistakes")
    device.fill(CUSTOMER | PLACE | {"contact": email})
    page.locator("#terms").check()
    expect(page.locator("#total")).to_have_text("12,40 €")
    device.look("checkout")
    press(page)
    expect(page.locator("#amount")).to_have_text("12.40 EUR")
    expect(page.locator("body")).to_contain_text(re.compile(f"{SETTINGS['name']}, [0-9]"))
    page.get_by_role("button", name="Pay", exact=True).click()
    expect(page.locator("#order-state")).to_contain_text("12,40 € bezahlt")
    expect(hook(page, "suggested-books")).to_contain_text("Effi Briest")
    device.look("paid")
    return number_on_order_page(page)


def open_the_order(shop: OpenShop, device: Device, number: str, email: str) -> None:
    page = device.page
    page.locator("header a[href='/order']").click()
    device.fill({"order-number": number, "order-email": email.upper()})
    device.look("find-order")
    page.locator("#send-link").click()
    expect(page.locator("#link-result")).to_be_visible()
    device.look("link-sent")
    (link,) = re.findall(r"\S+/order/\S+", shop.mailed(email, "Link").text)
    page.goto(link)
    expect(page.locator("#order-books")).to_contain_text(re.compile("Der Stechlin.*9,50.*2,90.*12,40", re.DOTALL))
    expect(page.locator("#order-delivery")).to_contain_text(CUSTOMER["street2"])
    device.look("order")
    page.locator("#order-documents a").click()
    expect(page.get_by_role("article")).to_contain_text(re.compile("Rechnung.*Greta Lenz.*12,40", re.DOTALL))
    required = f"{TAX_NUMBER}.*Vorauszahlung.*8,8785\\s€ netto.*mit Karte bezahlt"
    expect(page.get_by_role("article")).to_contain_text(re.compile(required, re.DOTALL))
    device.look("invoice")
    page.go_back()


def withdraw(shop: OpenShop, device: Device, number: str, email: str) -> None:
    page, order_page = device.page, device.page.url
    page.get_by_role("banner").get_by_role("link", name="Vertrag widerrufen").click()
    device.fill({"order-name": CUSTOMER["name"], "order-number": number, "order-email": email})
    device.fill({"order-comment": COMMENT})
    device.look("withdraw")
    page.locator("#review-withdrawal").click()
    confirm = page.get_by_role("button", name="Widerruf bestätigen")
    expect(confirm).to_be_visible()
    device.look("withdraw-review")
    moments = [datetime.now(ZoneInfo("Europe/Berlin"))]
    confirm.click()
    expect(page.locator("#withdrawal-result")).to_contain_text(COMMENT)
    moments.append(datetime.now(ZoneInfo("Europe/Berlin")))
    device.look("withdrawn")
    acknowledgement = shop.mailed(email, "Widerruf").text
    assert COMMENT in acknowledgement
    assert any(re.search(rf"{at.day}\. \w+ {at.year}\D+{at:%H:%M}", acknowledgement) for at in moments)
    assert number in shop.run("orders", "list", "--withdrawn")
    assert number not in shop.run("orders", "list", "--to-pack")
    page.goto(order_page)
    expect(page.locator("#order-withdrawals")).to_contain_text(COMMENT)
    device.look("order-withdrawn")
