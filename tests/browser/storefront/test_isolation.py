"""Tests that nothing passes from one test to the next through their shared browser context."""

from tests.support.chromium import SharedContext, needs_chromium

pytestmark = needs_chromium


def test_a_tab_inherits_no_storage_cookie_route_or_other_tab(shared_context: SharedContext, url: str) -> None:
    with shared_context.tab(url) as first:
        first.goto(f"{url}healthz")
        first.evaluate("localStorage.left = sessionStorage.left = document.cookie = 'left=1'")
        first.context.route("**/healthz", lambda route: route.abort())
        other = first.context.new_page()
    with shared_context.tab(url) as second:
        second.goto(f"{url}healthz")
        assert second.evaluate("[localStorage.length, sessionStorage.length, document.cookie]") == [0, 0, ""]
        assert other.is_closed()
