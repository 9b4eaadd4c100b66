"""The page shows each rejection reason from verification next to the field that caused it."""

import pytest
from playwright.sync_api import Browser, Page, expect

from bookstore.testing.running import RunningSystem
from tests.support.chromium import hook, needs_chromium, press
from tests.support.frontend.visit import expect_rejected, open_shop, order

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, needs_chromium]


@pytest.mark.parametrize(
    ("label", "value", "reason"),
    [
        ("Name", "", "Tell us your name."),
        ("Email or phone", "", "Tell us your email address or phone number."),
        ("Email or phone", "ada at home", "This is not a valid email address or phone number."),
        ("Email or phone", "ada@suspicious.ru", "We suspect fraud: we do not accept orders from suspicious.ru."),
        (
            "Email or phone",
            "ada@mailinator.com",
            "We suspect fraud: mailinator.com is a disposable email provider; please use another address.",
        ),
        ("Street", "", "Your billing address has no street."),
        ("Postal code", "", "Your billing address has no postal code."),
        ("Postal code", "SW1Y 4JH", "Enter a valid postal code for Estonia, for example 69501."),
        ("City", "", "Your billing address has no city."),
        ("Country", "", "Your billing address has no country."),
        ("Card number", "", "Tell us the number of your card."),
        ("Card number", "4111111111111112", "This is not a valid card number. Please check its digits."),
        ("Card number", "0000 0000 0000 0000", "We suspect fraud: no card has this number."),
        ("Expires (MM/YY)", "", "Tell us when your card expires."),
        ("Expires (MM/YY)", "soon", "Write the expiry date as MM/YY, as on the card."),
        ("Expires (MM/YY)", "01/20", "This card has expired."),
        ("Security code (CVV)", "", "Tell us the security code of your card."),
        ("Security code (CVV)", "12", "The security code of this card has 3 digits."),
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
    expect(field).to_have_accessible_description(reason)
    expect(field).to_have_attribute("aria-invalid", "true")
    expect(page.locator("[aria-invalid]")).to_have_count(1)
    hook(page, "alert-error").get_by_role("link", name=reason).click()
    expect(field).to_be_focused()


@pytest.mark.parametrize(
    ("iban", "reason"),
    [
        ("", "Tell us the IBAN of your bank account."),
        ("EE38 2200 2210 2014 5686", "This is not a valid IBAN. Please check it."),
    ],
)
def test_invalid_account_is_reported_at_the_iban(page: Page, iban: str, reason: str) -> None:
    page.get_by_label("Bank transfer").check()
    page.get_by_label("IBAN").fill(iban)
    order(page)
    expect_rejected(page, reason)
    expect(page.get_by_label("IBAN")).to_have_accessible_description(reason)


def test_unaccepted_terms_are_reported_at_their_checkbox(page: Page) -> None:
    terms = hook(page, "terms-accepted")
    expect(terms).not_to_be_checked()
    press(page)
    expect(terms).to_have_accessible_description("Accept the terms and conditions to order.")
    expect(terms).to_be_focused()
    expect(hook(page, "alert-error")).to_have_count(0)


def test_suspicious_quantity_is_reported_in_the_basket(browser: Browser, system: RunningSystem) -> None:
    page = open_shop(browser, system, {"Harry Potter": 100})
    order(page)
    expect_rejected(page, "We suspect fraud: 100 or more copies of one book cannot be ordered online; please call us.")
    expect(page.locator("#items-error")).to_contain_text("100 or more copies")
    page.context.close()


def test_discontinued_book_is_reported_at_its_line(browser: Browser, system: RunningSystem) -> None:
    page = open_shop(browser, system, {"1984": 1, "Necronomicon": 1})
    expect(page.locator(".line", has_text="Necronomicon")).to_contain_text("No longer available")
    order(page)
    reason = "We do not sell a book called “Necronomicon”."
    expect_rejected(page, reason)
    expect(page.get_by_label("Copies of Necronomicon")).to_have_accessible_description(reason)
    expect(page.get_by_label("Copies of 1984")).to_have_accessible_description("")
    page.context.close()


def test_all_reasons_are_shown_together(page: Page) -> None:
    reasons = {
        "Name": "Tell us your name.",
        "City": "Your billing address has no city.",
        "Card number": "Tell us the number of your card.",
        "Security code (CVV)": "Tell us the security code of your card.",
    }
    for label in reasons:
        page.get_by_label(label, exact=True).fill("")
    order(page)
    for label, reason in reasons.items():
        expect_rejected(page, reason)
        expect(page.get_by_label(label, exact=True)).to_have_accessible_description(reason)
