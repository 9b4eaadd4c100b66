"""Tests the lists of books as the server renders them, by following their links as a customer does."""

import html
import re
import threading
from pathlib import Path
from unittest import mock

import pytest
from msgspec.structs import replace

from orchestrator.catalogue import similar_books
from orchestrator.catalogue.index.facets import Facet, key_of
from orchestrator.catalogue.similar_books import WAIT_S
from tests.support.frontend.fake_catalogue import BOOKS, FakeCatalogue
from tests.support.pseudo_locale import pseudo, pseudo_locale, untranslated
from tests.support.wording import Containing
from utils.catalogue import CatalogueBook
from utils.i18n.translation import LANGUAGES, catalogue
from utils.settings.schema import ShopSettings
from utils.text import editions

KELP = CatalogueBook("kelp", "Kelp", "Mari Tamm", 2019, 2400, 9, ("sea",), "", format="Hardcover", language="en")
MOSS = CatalogueBook(
    "moss", "Moss", "Mari Tamm and Jon Berg", -50, 650, 1, ("forest",), "", format="Paperback",
    condition="Used - Good", language="Deutsch",
)  # fmt: skip
TIDES = CatalogueBook("tides", "Tides of Mari Tamm", "Eva Kask", 2021, 1200, 0, ("sea",), "", format="paperback")


class Visit:
    def __init__(self, *books: CatalogueBook) -> None:
        self.shop = FakeCatalogue(books)
        self._client = self.shop.pages_client()
        self.page = ""

    def open(self, path: str) -> "Visit":
        response = self._client.get(re.sub(r"^/(?=\?|$)", "/home", path))
        assert response.status_code == 200
        self.page = response.text
        return self

    def follow(self, name: str) -> "Visit":
        """Follows the first link with this accessible name."""
        for attributes, content in re.findall(r"<a ([^>]*)>(.*?)</a>", self.page):
            values = dict(re.findall(r'([\w-]+)="(.*?)"', attributes))
            if text_of(values.get("aria-label", content)) == name:
                return self.open(html.unescape(values["href"]))
        raise AssertionError(f"no link is named {name}")

    def element(self, element_id: str) -> str:
        found = re.search(rf'<(\w+) [^>]*id="{element_id}".*?</\1>', self.page, re.DOTALL)
        return found[0] if found else ""

    def titles(self, list_id: str = "book-list") -> list[str]:
        return [text_of(title) for title in re.findall(r"<h3.*?</h3>", self.element(list_id))]

    def options(self, name: str) -> list[str]:
        return [text_of(option) for option in re.findall(r"<li>.*?</li>", self.element(f"filter-{name}"))]

    @property
    def status(self) -> str:
        return text_of(self.element("catalogue-status"))


def text_of(markup: str) -> str:
    return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", markup)).split())


@pytest.fixture(autouse=True)
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """On a busy machine, even the fake can miss the real wait, and no script fetches late books here."""
    monkeypatch.setattr(similar_books, "WAIT_S", 60)


@pytest.fixture
def visit() -> Visit:
    return Visit(KELP, MOSS, TIDES)


def test_every_filter_shows_its_counts(visit: Visit) -> None:
    visit.open("/")
    names = "subject", "author", "language", "format", "condition", "price", "stock"
    assert [visit.options(name) for name in names] == [
        ["Sea 2", "Forest 1"],
        ["Mari Tamm 2", "Eva Kask 1", "Jon Berg 1"],
        ["German 1", "English 1"],
        ["Paperback 2", "Hardcover 1"],
        ["New 2", "Used - Good 1"],
        ["Up to €10.00 1", "Up to €15.00 2"],
        ["In stock 2"],
    ]


def books_with(name: str, *values: str) -> Visit:
    return Visit(*(replace(KELP, book_id=f"k{n}", key=f"k{n}", **{name: value}) for n, value in enumerate(values)))


@pytest.mark.parametrize(
    ("locale", "name", "values", "options"),
    [
        ("de", "format", ["Paperback", "Taschenbuch", "Hardback", "Hardcover"], ["Gebunden 2", "Taschenbuch 2"]),
        ("en", "format", ["Softcover", "Broché", "Taschenbuch", "Scroll"], ["Paperback 3", "Scroll 1"]),
        ("fr", "condition", ["Used - Good", "Gut", "Neuware", ""], ["Bon état 2", "Neuf 2"]),
        ("en", "author", ["Lewis, Owen", "Owen Lewis", "Lewis Owen"], ["Owen Lewis 2", "Lewis Owen 1"]),
        ("en", "author", ["King, Martin L., Jr.", "Martin L. King Jr", "Al Bo"], ["Martin L. King Jr 2", "Al Bo 1"]),
    ],
)
def test_a_filter_has_one_entry_for_one_thing(locale: str, name: str, values: list[str], options: list[str]) -> None:
    visit = books_with(name, *values)
    visit.shop.settings = ShopSettings(locale=locale)
    assert visit.open("/").options(name) == options
    assert len(visit.open(f"/?{name}={values[0]}").titles()) == int(options[0][-1])


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("facet", [Facet.FORMAT, Facet.CONDITION])
def test_no_translation_gives_two_entries_one_name(facet: Facet, language: str) -> None:
    for message in catalogue(language):
        if message.context == f"book {facet}":
            assert key_of(facet, str(message.string)) == key_of(facet, str(message.id))


@pytest.mark.parametrize("name", ["author", "format"])
@pytest.mark.parametrize("value", ["ශ්\u200dරී", "علی\u200cاکبر", "👩\u200d🚀"])
def test_a_value_with_a_joiner_finds_its_books(name: str, value: str) -> None:
    visit = books_with(name, value, "Other").open("/").follow(f"{value} 1")
    assert (visit.status, visit.options(name)) == ("1 title", [f"{value} 1", "Other 1"])
    assert f'value="{value}"' in visit.page


def test_filters_combine_and_are_removed_one_by_one_or_together(visit: Visit) -> None:
    visit.open("/?sort=price&subject=SEA").follow("In stock 1")
    assert (visit.titles(), visit.status) == (["Kelp"], "1 title")
    assert visit.follow("Forest 1").titles() == ["Moss", "Kelp"]
    assert visit.follow("Up to €10.00 1").titles() == ["Moss"]
    assert visit.follow("Remove the filter “Forest”").status == "No books match these filters."
    assert visit.follow("Remove the filter “Up to €10.00”").titles() == ["Kelp"]
    assert visit.follow("Remove all filters").titles() == ["Moss", TIDES.title, "Kelp"]


def test_a_typed_price_range_may_have_commas_and_be_reversed(visit: Visit) -> None:
    assert visit.open("/?min=12&max=6,50&sort=newest").titles() == [TIDES.title, "Moss"]
    assert text_of(visit.element("active-filters")) == "€6.50 to €12.00 Remove all filters"
    assert "Please enter a price" not in visit.page
    assert "Please enter a price" in visit.open("/?min=cheap").page


@pytest.mark.parametrize(
    "query",
    [
        "order=4f1d&utm_source=x", "sort=best&stock=maybe", "page=0", "page=-1", "page=9", "page=²", "q=%00%0A+",
        "page=" + "9" * 5_000, "min=-1&max=1e9", "max=" + "9" * 15, "subject=&author=%20&min=&max=",
    ],
    ids=lambda query: query[:30],
)  # fmt: skip
def test_bad_and_unknown_parameters_are_ignored(visit: Visit, query: str) -> None:
    assert visit.open(f"/?{query}").status == "3 titles"
    assert len(visit.titles()) == 3


def test_overlong_and_undecodable_values_are_cut_and_find_nothing(visit: Visit) -> None:
    many = "&".join(f"language=x{number}" for number in range(100))
    visit.open(f"/?q=%ff{'z' * 900}&{many}")
    assert (visit.titles(), len(visit.options("language")), len(visit.shop.searches[0])) == ([], 20, 200)


def test_paging_keeps_the_order_and_ends_with_the_similar_books() -> None:
    visit = Visit(*(replace(KELP, book_id=f"k{n}", key=f"k{n}", title=f"Kelp {n:02}") for n in range(50)), MOSS)
    visit.shop.found["kelp"] = ["Moss"]
    titles = visit.open("/?q=kelp&sort=title").titles()
    assert (visit.status, visit.shop.searches) == ("50 found", [])
    assert 'loading="lazy"' not in visit.element("book-list").split("</li>")[0]
    titles += visit.follow("Next page").titles() + visit.follow("Page 3").titles()
    assert titles == [f"Kelp {n:02}" for n in range(50)]
    assert visit.titles("similar-books") == ["Moss"]
    assert "Next page" not in visit.page
    assert visit.follow("In stock 50").titles()[0] == "Kelp 00"


def test_similar_books_are_apart_from_the_matches_and_obey_the_filters(visit: Visit) -> None:
    visit.shop.found |= {"kelp": [TIDES.key, "Kelp", "Moss"], "plants": ["Moss"]}
    assert (visit.open("/?q=kelp").titles(), visit.titles("similar-books")) == (["Kelp"], [TIDES.title, "Moss"])
    assert visit.follow("In stock 1").titles("similar-books") == ["Moss"]
    assert (visit.open("/?q=plants").status, visit.titles("similar-books")) == (
        "No exact match for “plants”.",
        ["Moss"],
    )
    assert visit.open("/?q=football").status == "No results for “football”."


def test_a_corrected_search_says_so() -> None:
    visit = Visit(*BOOKS).open("/?q=hary+poter")
    assert visit.titles() == ["Harry Potter"]
    assert "Nothing matches “hary poter”, so we searched for “harry potter”." in visit.page


def test_a_book_s_page_says_why_it_suggests_another(visit: Visit) -> None:
    visit.shop.recommended, visit.shop.reason = ["Moss"], "next_in_series"
    assert "Next in the series Moss" in text_of(visit.open("/book/kelp").element("similar-books"))


@pytest.mark.parametrize("reasons", [0, 1])
def test_a_book_without_a_reason_is_not_called_similar(reasons: int) -> None:
    visit = Visit(KELP, MOSS, *BOOKS)
    visit.shop.recommended, visit.shop.reasons_max = ["Moss", "Harry Potter"], reasons
    related, _, others = text_of(visit.open("/book/kelp").element("similar")).partition("Also in the shop")
    assert ("Similar books" in related, "Moss" in related) == (bool(reasons), bool(reasons))
    assert "Harry Potter" in others


def test_the_default_order_is_named_for_what_it_is() -> None:
    visit = Visit(replace(KELP, book_id="own-kelp"))
    assert text_of(visit.open("/").element("sort")).startswith("A–Z, in stock first Title")
    assert text_of(visit.open("/?q=kelp").element("sort")).startswith("Relevance Title")


def test_word_matches_appear_while_the_suggestions_service_is_slow_or_down(visit: Visit) -> None:
    visit.shop.held["kelp"] = threading.Event()
    with mock.patch.object(similar_books, "WAIT_S", WAIT_S):
        assert visit.open("/?q=kelp").titles() == ["Kelp"]
    assert "data-pending" in visit.element("similar")
    visit.shop.guide_unavailable = True
    visit.shop.held["kelp"].set()
    assert visit.open("/?q=moss").titles() == ["Moss"]
    assert visit.open("/?q=plants").page == Containing("Only titles", "searched")
    assert visit.open("/book/kelp").titles("similar-books") == []


def test_links_on_a_book_s_page_list_only_that_author_or_subject(visit: Visit) -> None:
    visit.shop.found["Mari Tamm"] = [TIDES.key]
    visit.open("/book/moss").follow("Mari Tamm")
    assert (visit.titles(), visit.titles("similar-books")) == (["Kelp", "Moss"], [])
    assert text_of(visit.element("catalogue-heading")) == "Books by Mari Tamm"
    assert visit.open("/book/moss").follow("forest").titles() == ["Moss"]


def test_a_sold_one_off_leaves_the_lists_but_keeps_its_page(visit: Visit) -> None:
    visit.shop.stock["Moss"] = 0
    visit.shop.recommended = ["Moss"]
    assert visit.open("/").titles() == ["Kelp", TIDES.title]
    assert visit.open("/book/kelp").titles("similar-books") == []
    assert "Sold out" in visit.open("/book/moss").page


def test_only_the_home_page_has_the_welcome_and_the_featured_books_and_is_indexed(visit: Visit) -> None:
    visit.shop.settings = ShopSettings(welcome="Come in.", featured=("moss", "gone", "tides", "kelp"))
    visit.open("/?order=4f1d")
    assert (text_of(visit.element("welcome")), visit.titles("featured-books")) == ("Come in.", ["Moss", "Kelp"])
    assert "noindex" not in visit.page
    visit.follow("Sea 2")
    assert (visit.element("welcome"), visit.element("featured")) == ("", "")
    assert '<meta name="robots" content="noindex">' in visit.page
    assert "\nDisallow: /?\n" in visit.open("/robots.txt").page


def test_an_empty_shop_says_so() -> None:
    assert "no books" in Visit().open("/").status


def test_markup_in_books_settings_and_addresses_stays_text() -> None:
    text = "<marquee a='\"'>{{ 7 * 7 }} %(x)s"
    fields = dict.fromkeys(("title", "author", "description", "format", "condition", "language"), text)
    visit = Visit(replace(KELP, subjects=(text,), **fields), MOSS)
    visit.shop.settings = ShopSettings(welcome=text, featured=("kelp",))
    for names in ((), ("q",), ("author",), ("subject", "format", "condition", "language", "min", "sort", "page")):
        visit.open("/?" + "&".join(f"{name}={text}" for name in names))
        assert visit.titles()[0] == text
        assert "<marquee" not in visit.page
        assert "'\"'" not in visit.page


def test_lists_and_book_pages_are_translated(visit: Visit) -> None:
    data = "Kelp Moss Tides of Mari Tamm and Jon Berg Eva Kask sea forest Deutsch Englisch Bookstore plants kelq"
    delivery = " ".join(option.name for option in visit.shop.settings.delivery)
    paths = "/", "/?q=kelq&min=1&max=x", "/?q=plants", "/?author=Jon+Berg&stock=1", "/book/moss", "/book/kelp"
    with pseudo_locale() as locale:
        visit.shop.settings = ShopSettings(locale=locale, featured=("kelp",))
        for path in paths:
            page = visit.open(path).page
            markup = page[page.index("<main") : page.index("</main>")] + visit.element("search-form")
            labels = re.findall(r'(?:aria-label|alt|placeholder)="(.*?)"', markup)
            assert untranslated(" ".join((text_of(markup), *labels)), data, delivery) == []
        assert visit.open("/").options("condition") == [f"{pseudo('New')} 2", f"{pseudo('Used - Good')} 1"]
        assert visit.options("language") == ["Deutsch 1", "Englisch 1"]


def test_the_browser_translates_the_same_formats_and_conditions() -> None:
    source = (Path(__file__).parents[3] / "frontend/page/js/editions.js").read_text()
    browser = re.findall(r'"(\w+)", pgettext\("(.*?)", "(.*?)"\)', source)
    server = [(key, term.context, term.id) for key, term in editions._terms("de").items()]
    assert server == browser != []
