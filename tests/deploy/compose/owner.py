"""The owner's first visit to the back office."""

from playwright.sync_api import Page, expect


def set_first_password(page: Page, link: str) -> None:
    page.goto(link.strip())
    for label in ("New password", "Repeat the password"):
        page.get_by_label(label).fill("a long enough password")
    page.get_by_role("button", name="Set password").click()
    expect(page.get_by_role("heading", level=1)).to_have_text("Today")
