"""The page shows each rejection reason from verification next to the field that caused it."""

import re

import pytest
from playwright.sync_api import Browser, Page, expect

from bookstore.testing.running import RunningSystem
from tests.support.chromium import hook, needs_chromium
from tests.support.frontend.visit import expect_rejected, open_shop, order

# Not in CI: it loads the page for each reason. In CI, test_ordering.py follows one reason to its field.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, needs_chromium]


@pytest.mark.parametrize(
    ("label", "value", "reason"),
    [
        ("Name", "", "your name"),
        ("Email or phone", "", "your email address"),
        ("Email or phone", "ada at home", "valid email address"),
        ("Email or phone", "ada@suspicious.ru", "suspicious.ru"),
        ("Email or phone", "ada@mailinator.com", "mailinator.com"),
        ("Street", "", "no street"),
        ("Postal code", "", "no postal code"),
        ("Postal code", "SW1Y 4JH", "69501"),
        ("City", "", "no city"),
        ("Country", "", "no country"),
        ("Card number", "", "number of your card"),
        ("Card number", "4111111111111112", "valid card number"),
        ("Card number", "0000 0000 0000 0000", "fraud"),
        ("Expires (MM/YY)", "", "expires"),
        ("Expires (MM/YY)", "soon", "as MM/YY"),
        ("Expires (MM/YY)", "01/20", "expired"),
        ("Security code (CVV)", "", "security code"),
        ("Security code (CVV)", "12", "3 digits"),
    ],
)
def test_reason_is_shown_at_its_field(page: Page, label: str, value: str, reason: str) -> None:
    field = page.get_by_label(label, exact=True)
    if label == "Country":
        field.select_option(value)
    else:
        field.fill(value)
    order(page)
    expect_rejected(page, reason)
    expect(field).to_have_accessible_description(re.compile(re.escape(reason)))
    expect(field).to_have_attribute("aria-invalid", "true")
    expect(page.locator("[aria-invalid]")).to_have_count(1)
    hook(page, "alert-error").get_by_role("link", name=reason).click()
    expect(field).to_be_focused()


@pytest.mark.parametrize(
    ("iban", "reason"),
    [
        ("", "IBAN of your"),
        ("EE38 2200 2210 2014 5686", "valid IBAN"),
    ],
)
def test_invalid_account_is_reported_at_the_iban(page: Page, iban: str, reason: str) -> None:
    page.get_by_label("Bank transfer").check()
    page.get_by_label("IBAN").fill(iban)
    order(page)
    expect_rejected(page, reason)
    expect(page.get_by_label("IBAN")).to_have_accessible_description(re.compile(re.escape(reason)))


def test_suspicious_quantity_is_reported_in_the_basket(browser: Browser, system: RunningSystem) -> None:
    page = open_shop(browser, system, {"Harry Potter": 100})
    order(page)
    expect_rejected(page, "100 or more copies")
    expect(page.locator("#items-error")).to_contain_text("100 or more copies")
    page.context.close()


def test_discontinued_book_is_reported_at_its_line(browser: Browser, system: RunningSystem) -> None:
    page = open_shop(browser, system, {"1984": 1, "Necronomicon": 1})
    expect(page.locator(".line", has_text="Necronomicon")).to_contain_text("No longer available")
    order(page)
    reason = "“Necronomicon”"
    expect_rejected(page, reason)
    expect(page.get_by_label("Copies of Necronomicon")).to_have_accessible_description(re.compile(re.escape(reason)))
    expect(page.get_by_label("Copies of 1984")).to_have_accessible_description("")
    page.context.close()


def test_all_reasons_are_shown_together(page: Page) -> None:
    reasons = {
        "Name": "your name",
        "City": "no city",
        "Card number": "number of your card",
        "Security code (CVV)": "security code",
    }
    for label in reasons:
        page.get_by_label(label, exact=True).fill("")
    order(page)
    for label, reason in reasons.items():
        expect_rejected(page, reason)
        expect(page.get_by_label(label, exact=True)).to_have_accessible_description(re.compile(re.escape(reason)))
