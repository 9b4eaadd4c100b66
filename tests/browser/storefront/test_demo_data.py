"""Tests the demonstration's card field and its test data."""

from playwright.sync_api import Page, expect

from fraud_detection.domains import domain_of, is_suspicious
from tests.support.chromium import hook, needs_chromium, press
from tests.support.frontend.fake_orchestrator import FakeOrchestrator, refusal
from transaction_verification.payment_rules import card_instrument
from utils.domain.order import BRAND_TEST_APPROVED, BRAND_TEST_DECLINED, PaymentCard

pytestmark = needs_chromium

# Each edit has the field before, a key or an inserted text, and the field afterwards. One bar marks the caret, and two
# mark a selection.
EDITS = (
    ("123|", "4", "1234|"),
    ("1234|", "5", "1234 5|"),
    ("1234|", " ", "1234|"),
    ("12|34 5678", "0", "120|3 4567 8"),
    ("1234| 5678", "0", "1234 0|567 8"),
    ("1234 5|", "Backspace", "1234|"),
    ("1|234 5678", "Backspace", "|2345 678"),
    ("1234 |5678", "Backspace", "123|5 678"),
    ("1234| 5678", "Delete", "1234| 678"),
    ("1234 |56|78 9", "Backspace", "1234| 789"),
    ("12|34 56|78", "000", "1200 0|78"),
    ("|", " 4242-4242.42424242 ", "4242 4242 4242 4242|"),
    ("|", "378282246310005", "3782 822463 10005|"),
    ("|", "6205500000000000004", "6205 5000 0000 0000 004|"),
    ("1234|", "x", "1234 x|"),
)


def test_card_digits_stay_grouped_and_the_caret_keeps_its_place(page: Page) -> None:
    number = page.get_by_label("Card number")
    assert number.input_value() == "4111 1111 1111 1111"
    for before, edit, after in EDITS:
        number.fill(before.replace("|", ""))
        selection = [before.index("|"), before.rindex("|") - before.count("|") + 1]
        number.evaluate("(field, selection) => field.setSelectionRange(...selection)", selection)
        if edit in ("Backspace", "Delete"):
            page.keyboard.press(edit)
        else:
            page.keyboard.insert_text(edit)
        value, caret = number.evaluate("(field) => [field.value, field.selectionStart]")
        assert f"{value[:caret]}|{value[caret:]}" == after, (before, edit)


def test_each_button_fills_in_data_that_the_services_know(page: Page, shop: FakeOrchestrator) -> None:
    buttons = page.get_by_role("group", name="Try an order with test data")
    assert buttons.count() == 1
    pressed = buttons.get_by_role("button", pressed=True)
    expect(pressed).to_have_text("Approved")
    page.get_by_label("Bank transfer").check()
    expect(pressed).to_have_count(0)
    for name, brand, is_fraud in (
        ("Declined card", BRAND_TEST_DECLINED, False),
        ("Suspected fraud", BRAND_TEST_APPROVED, True),
        ("Approved", BRAND_TEST_APPROVED, False),
    ):
        buttons.get_by_role("button", name=name).click()
        expect(pressed).to_have_text(name)
        expect(page.locator("[aria-invalid]")).to_have_count(0)
        shop.checkout_responses = [(400, refusal("order_rejected", name, ("refused", name, "/user/contact")))]
        press(page)
        expect(hook(page, "alert-error")).to_contain_text(name)
        (posted,) = shop.posted
        shop.posted.clear()
        card = posted.body["creditCard"]
        assert card_instrument(PaymentCard(card["number"], card["expirationDate"], card["cvv"])).brand == brand
        assert is_suspicious(domain_of(posted.body["user"]["contact"])) == is_fraud
        expect(page.locator("[data-summary=payment]")).to_contain_text(card["number"][-4:])
