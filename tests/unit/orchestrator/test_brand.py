"""The shop's logo, colours and pages of text, and the layout that shows them."""

import html
import io
import itertools
import re
from pathlib import Path
from typing import Any

import pytest
from flask import Flask
from flask.testing import FlaskClient
from PIL import Image, ImageColor

from bookstore.shop.extensions.orchestrator.pages.site import ShopSite
from orchestrator.storefront import theme
from orchestrator.storefront.brand import brand_files
from orchestrator.storefront.info import info_pages
from tests.support.logos import logo
from tests.support.pseudo_locale import pseudo, pseudo_locale, untranslated
from utils.domain.money import SHIPPING_CENTS
from utils.i18n.translation import use_locale
from utils.settings.schema import Pause, ShopSettings, Stripe, Texts
from utils.text.delivery_names import delivery_label

STYLE = (Path(__file__).parents[3] / "frontend" / "page" / "style.css").read_text()
TEXTS = Texts(*Texts.__struct_fields__)


def client(**fields: Any) -> FlaskClient:
    app, site = Flask(__name__), ShopSite(lambda: ShopSettings(**{"texts": TEXTS, "stripe": Stripe()} | fields))
    app.register_blueprint(brand_files(site))
    app.register_blueprint(info_pages(site))
    return app.test_client()


def colours(css: str) -> list[dict[str, str]]:
    """Returns the colours of light mode and of dark mode."""
    return [
        dict(re.findall(r"--([\w-]+): (#\w{6})", block)) for block in re.findall(r":root \{(.*?)\}", css, re.DOTALL)
    ]


def contrast(*pair: str) -> float:
    """WCAG 2.2's contrast ratio."""

    def luminance(colour: str) -> float:
        parts = (part / 255 for part in ImageColor.getrgb(colour))
        linear = (part / 12.92 if part <= 0.04045 else ((part + 0.055) / 1.055) ** 2.4 for part in parts)
        return float(sum(part * weight for part, weight in zip(linear, (0.2126, 0.7152, 0.0722), strict=True)))

    darker, lighter = sorted(map(luminance, pair))
    return (lighter + 0.05) / (darker + 0.05)


def test_every_accent_colour_keeps_the_contrast_of_level_aa_in_light_and_dark() -> None:
    cube = ("#" + bytes(parts).hex() for parts in itertools.product(range(0, 256, 51), repeat=3))
    sheets = [theme.stylesheet(accent) for accent in (*cube, "#757575", "#777777", "#faf6ee", "#1b1917")]
    for sheet in (STYLE, *sheets):
        for defaults, own in zip(colours(STYLE), colours(sheet), strict=True):
            papers = ("paper", "panel", "stage", "good-paper", "bad-paper")
            pairs = [(own["accent"], defaults[paper]) for paper in papers]
            pairs += [(own["on-fill"], own[fill]) for fill in ("fill", "fill-strong")]
            assert [pair for pair in pairs if contrast(*pair) < 4.5] == []


def test_a_colour_with_enough_contrast_is_used_as_it_is() -> None:
    light, _ = colours(client(accent="#1f5c4d").get("/brand/theme.css").text)
    assert light["accent"] == light["fill"] == "#1f5c4d"


def test_the_files_that_a_page_names_are_cached_until_the_brand_changes() -> None:
    shop, changed = client(logo=logo(), accent="#1f5c4d"), client(logo=logo(90, 90), accent="#1f5c4d")
    icon, sheet, image = re.findall(r'"(/brand/.*?)"', shop.get("/info/about").text)
    assert shop.get(image).data == logo()
    assert Image.open(io.BytesIO(shop.get(icon).data)).size == (96, 96)
    for path in (icon, sheet, image):
        assert "immutable" in shop.get(path).headers["Cache-Control"]
        assert changed.get(path).headers["Cache-Control"] == "no-cache"


def test_a_shop_without_a_brand_has_no_such_files() -> None:
    assert "/brand/" not in client().get("/info/about").text
    assert [client().get(f"/brand/{name}.png").status_code for name in ("logo", "icon")] == [404, 404]
    assert client().get("/brand/theme.css").data == b""


@pytest.mark.parametrize(
    ("path", "title"),
    [
        ("about", "About us"), ("legal-notice", "Legal notice"), ("terms", "Terms and conditions"),
        ("returns", "Returns"), ("privacy/", "Privacy"),
    ],
)  # fmt: skip
def test_each_text_has_a_page_in_paragraphs_and_the_footer_links_only_to_written_ones(path: str, title: str) -> None:
    texts = Texts(**{path.strip("/").replace("-", "_"): "One.\nTwo.\n \nThree."})
    page = client(texts=texts).get(f"/info/{path}").text
    assert f"<h1>{title}</h1>" in page
    assert re.findall(r'dir="auto">(.*?)</p>', page, re.DOTALL) == ["One.\nTwo.", "Three."]
    assert set(re.findall(r'href="/info/(.*?)"', page.partition("<footer")[2])) == {path.strip("/"), "delivery"}


@pytest.mark.parametrize("path", ["", "terms", "legal_notice", "about/us"])
def test_a_missing_text_gets_a_page_that_still_offers_withdrawal(path: str) -> None:
    response = client(texts=Texts(about="Us.", legal_notice="Us.")).get(f"/info/{path}")
    assert response.status_code == 404
    assert "has no page" in response.text
    assert 'href="/withdraw"' in response.text


def test_a_text_has_links() -> None:
    page = client(texts=Texts("See [returns](/info/returns).")).get("/info/terms").text
    assert 'See <a href="/info/returns">returns</a>.' in page


def test_a_phone_link_can_be_dialled_from_abroad() -> None:
    assert 'href="tel:+4930123456"' in client(phone="+49 (0)30 123-456").get("/info/about").text


def test_markup_in_a_setting_stays_text() -> None:
    text = "\"'></title><marquee>{{ 7 * 7 }}"
    fields = dict.fromkeys(("name", "address", "email", "phone", "opening_hours"), text)
    page = client(**fields, texts=Texts(about=text), pause=Pause(active=True, message=text)).get("/info/about").text
    assert "<marquee" not in page
    assert f"<h2>{text}</h2>" in html.unescape(page)


@pytest.mark.parametrize("path", ["about", "nothing"])
def test_only_the_owner_s_words_are_untranslated(path: str) -> None:
    with pseudo_locale() as locale:
        shop = client(locale=locale, name="Kelp", opening_hours="9–18", texts=Texts(*"12345"), pause=Pause(active=True))
        page = re.sub(r"<script.*?</script>", "", shop.get(f"/info/{path}").text, flags=re.DOTALL)
    labels = re.findall(r'(?:aria-label|alt|title|placeholder)="(.*?)"', page)
    assert '<html lang="de">' in page
    assert untranslated(html.unescape(" ".join([re.sub(r"<.*?>", " ", page), *labels])), "Kelp") == []


def test_only_the_default_delivery_names_are_translated() -> None:
    with pseudo_locale() as locale, use_locale(locale):
        assert [delivery_label(name) for name in (*SHIPPING_CENTS, "100% Post")] == [
            *map(pseudo, SHIPPING_CENTS),
            "100% Post",
        ]
