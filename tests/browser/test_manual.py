"""The commands on the manual's site are readable on a phone, and can be copied."""

from pathlib import Path

import pytest
from playwright.sync_api import Browser, expect

from docs.builder.pages import HOME
from tests.support.chromium import needs_chromium
from tests.support.manual import build

# Not in CI: it builds a site and opens it in a browser. In CI, tests/unit/test_docs.py checks a site's pages.
pytestmark = [pytest.mark.not_in_ci, needs_chromium]

COMMAND = "bookstore orders --nodes 127.0.0.1:50071,127.0.0.1:50072,127.0.0.1:50073 list"


def test_a_long_command_wraps_and_is_copied_without_prompt_comment_or_output(browser: Browser, tmp_path: Path) -> None:
    result = build({HOME: f"# Home\n```console\n$ {COMMAND}  # a comment\nNo orders.\n```"}, tmp_path)
    assert result.returncode == 0, result.stderr
    with browser.new_context(viewport={"width": 390, "height": 800}, permissions=["clipboard-read"]) as context:
        page = context.new_page()
        page.goto((tmp_path / "README.html").as_uri())
        assert page.locator("pre").evaluate("block => block.scrollWidth - block.clientWidth") == 0
        button = page.locator("button.copybtn")
        expect(button).to_have_css("opacity", "1")
        button.click()
        assert page.evaluate("navigator.clipboard.readText()").strip() == COMMAND
