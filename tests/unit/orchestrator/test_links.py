"""The links in the owner's texts."""

import pytest

from utils.text.links import as_html, as_text

WEB = "https://a.example/x_(y)?b=1"


@pytest.mark.parametrize(
    ("text", "html"),
    [
        (f"See {WEB}.", f'See <a href="{WEB}">{WEB}</a>.'),
        ("(http://a.example)", '(<a href="http://a.example">http://a.example</a>)'),
        ("„https://a.example“", '„<a href="https://a.example">https://a.example</a>“'),
        (f"<[<b>]({WEB}&c=')>", f'&lt;<a href="{WEB}&amp;c=&#39;">&lt;b&gt;</a>&gt;'),
        ("[Us](mailto:us@a.example), [home](/)", '<a href="mailto:us@a.example">Us</a>, <a href="/">home</a>'),
    ],
)
def test_a_link_is_found_and_everything_is_escaped(text: str, html: str) -> None:
    assert as_html(text) == html


@pytest.mark.parametrize(
    "target",
    [
        "javascript:alert(1)", "JaVaScRiPt:x", " javascript:x", "data:text/html,x", "//a.example", "/\\a.example",
        "/\t/a.example", "ftp://a.example", "info/terms", '/" onclick="x', "httpſ://a.example", "",
    ],
)  # fmt: skip
def test_any_other_target_stays_text(target: str) -> None:
    assert "<" not in as_html(f"[here]({target})")


def test_an_email_gets_whole_addresses() -> None:
    text, origin = f"[Returns](/info/returns) {WEB}", "https://shop.example"
    assert as_text(text, origin) == f"Returns (https://shop.example/info/returns) {WEB}"
    assert as_html(text, origin).startswith('<a href="https://shop.example/info/returns">')
