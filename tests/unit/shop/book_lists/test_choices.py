"""Every column with data has a stated meaning, and the owner's choices are remembered for the header row."""

import io
from typing import Any

import msgspec
import pytest

from bookstore.shop.book_lists.choices import Choices
from bookstore.shop.book_lists.columns import COLUMNS_MAX, VALUES_MAX
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.book_lists.memory import Memory
from bookstore.shop.book_lists.questions import still_open
from bookstore.shop.book_lists.rows import BookRows, UnclearListError
from bookstore.shop.book_lists.value_meanings import FOR_SALE, NOT_FOR_SALE, USED
from bookstore.shop.books.imports import read_list
from bookstore.shop.errors import InvalidInputError
from tests.support.wording import Containing
from tests.unit.shop.book_lists.reading import values

SHOWN = {"Vitrine": {"oui": FOR_SALE, "cave": NOT_FOR_SALE}}


class Owner:
    """Reads lists strictly, and remembers the choices of each list that is clear."""

    def __init__(self) -> None:
        self.stored: dict[str, bytes] = {}

    def read(
        self, *lines: str, name: str = "list.csv", saved_as: str = "utf-8", is_strict: bool = True, **choices: Any
    ) -> BookRows:
        file = io.BytesIO("\n".join(lines).encode(saved_as, "surrogateescape"))
        file.name = name
        rows = read_list(file, choices=Choices(**choices), recall=self._recall, is_strict=is_strict)
        self.stored[rows.memory_key] = msgspec.json.encode(rows.memory)
        return rows

    def unclear(self, *lines: str, **options: Any) -> BookRows:
        with pytest.raises(UnclearListError) as raised:
            self.read(*lines, **options)
        return raised.value.guessed

    def asked(self, *lines: str, **options: Any) -> dict[str, tuple[str, ...]]:
        """Returns the values of each column without a meaning, or only its new values if it had one."""
        return {each.name: each.new_values or each.values for each in self.unclear(*lines, **options).open_columns()}

    def _recall(self, key: str) -> Memory:
        return msgspec.json.decode(self.stored.get(key, b"{}"), type=Memory)


@pytest.fixture
def owner() -> Owner:
    return Owner()


def column(*cells: str, heading: str = "Vitrine") -> list[str]:
    return [f"Title,Price,{heading}", *(f"Book {number},9,{cell}" for number, cell in enumerate(cells))]


@pytest.mark.parametrize(
    ("text", "asked"),
    [
        ("Title,Price,Vitrine,Blank\nKelp,9,oui,\nBees,8,, \nMoss,7,oui,", {"Vitrine": ("oui", "")}),
        ("Title,Price,\nKelp,9,worn", {"#3": ("worn",)}),
        ("Title,Price,Cost price\nKelp,9,4", {"Cost price": ("4",)}),
        ("Title,Price,Stage\nKelp,9,draft", {"Stage": ("draft",)}),
        ("Title,Qty,Found\nKelp,9,8", {"Found": ("8",)}),
        ("Handle,Title,Variant Price,HS Code,Vitrine\nk,Kelp,9,490,oui", {"Vitrine": ("oui",)}),
        ("Title,Price,Series,Book number\nKelp,9,Tides,2", {"Series": ("Tides",), "Book number": ("2",)}),
        ("Title,Price,A\x1b[2J\nKelp,9,b\x1b[2J", {"A\\x1b[2J": ("b\\x1b[2J",)}),
    ],
)
def test_every_unread_column_with_data_is_asked_about_until_it_is_ignored(
    owner: Owner, text: str, asked: dict[str, tuple[str, ...]]
) -> None:
    assert owner.asked(text) == asked
    assert not owner.read(text, ignored=tuple(asked)).problems


def test_an_ignored_column_is_not_read_even_if_it_is_recognised(owner: Owner) -> None:
    found = owner.read("Title,Genre,Tags", "Kelp,Sea,Junk", ignored=("tags",))
    assert values(found, "subjects") == [(("Sea",),)]
    assert values(owner.read("Title,Genre,Tags", "Bees,Land,Other"), "subjects") == [(("Land",),)]


def test_values_mean_not_for_sale_or_used(owner: Owner) -> None:
    lines = ("Title,Condition,Kind", "A,,n", "B,,u", "C,Fair,u", "D,New,u", "E,,")
    found = owner.read(*lines, values={"Kind": {"n": FOR_SALE, "u": USED, "": NOT_FOR_SALE}})
    assert values(found, "condition", "for_sale") == [
        ("", None), ("Used", None), ("Fair", None), ("Used", None), ("", False),
    ]  # fmt: skip


def test_a_variant_without_a_value_has_that_of_its_product(owner: Owner) -> None:
    lines = ("Handle,Title,Option1 Value,Vitrine", "k,Kelp,Soft,cave", "k,,Hard,", "k,,Signed,oui")
    found = owner.read(*lines, values={"Vitrine": SHOWN["Vitrine"] | {"": FOR_SALE}})
    assert values(found, "for_sale") == [(False,), (False,), (None,)]


@pytest.mark.parametrize(
    ("text", "columns", "name", "read"),
    [
        ("Title;Part\nTides;North\nTides;", {"subtitle": "Part"}, "title", ["Tides: North", "Tides"]),
        ("Title;Author surname;Given\nKelp;Quill;Mara", {"first_name": "Given"}, "author", ["Mara Quill"]),
        ("Title;Author;Given\nKelp;Quill;Mara", {"first_name": "Given"}, "author", ["Mara Quill"]),
        ("Title;Price;Actie\nKelp;20;12\nBees;8;", {"sale_price": "Actie"}, "price_cents", [1200, 800]),
        ("Title;Munt;Price\nKelp;USD;20\nBees;EUR;8", {"currency": "Munt"}, "price_cents", [800]),
    ],
)
def test_a_column_can_qualify_a_field(
    owner: Owner, text: str, columns: dict[str, str], name: str, read: list[object]
) -> None:
    assert [getattr(row, name) for row in owner.read(text, columns=columns).rows] == read


def test_an_answer_ignores_the_rivals_of_its_column_but_no_unknown_column(owner: Owner) -> None:
    lines = ("Obra;Price;RRP;Sala", "El faro viejo;14;15;norte")
    title, price = (question.answers()[0] for question in owner.unclear(*lines).questions)
    choices = title.updated(price)
    assert owner.asked(*lines, columns=choices.columns, ignored=choices.ignored) == {"Sala": ("norte",)}


def test_too_many_columns_to_ask_about_are_refused(owner: Owner) -> None:
    with pytest.raises(InvalidInputError, match=f"data in more than {COLUMNS_MAX} columns"):
        owner.read("Title,Price" + ",A" * COLUMNS_MAX, "Kelp,9" + ",a" * COLUMNS_MAX)


@pytest.mark.parametrize("is_strict", [True, False])
def test_remembered_values_apply_and_a_new_one_stops_the_list(owner: Owner, is_strict: bool) -> None:
    owner.read(*column("oui", "cave"), values=SHOWN)
    assert values(owner.read(*column("cave", "oui"), is_strict=is_strict), "for_sale") == [(False,), (None,)]
    assert owner.asked(*column("oui", "prêt"), is_strict=is_strict) == {"Vitrine": ("prêt",)}
    found = owner.read(*column("cave", "prêt"), values={"#3": {"prêt": NOT_FOR_SALE}})
    assert values(found, "for_sale") == [(False,), (False,)]


TEXTS = [f"by {chr(97 + number)}" for number in range(VALUES_MAX + 1)]


@pytest.mark.parametrize(
    ("first", "later", "new"),
    [
        (["oui"], ["oui", "cave"], "cave"), (["oui"], ["oui", ""], ""), (["1"], ["0"], "0"), (["0"], ["15"], "15"),
        (TEXTS, ["by me", "withdrawn"], "withdrawn"), (["12 Dec"], ["to Ann 12 Dec"], "to Ann 12 Dec"),
        (TEXTS, ["by me", "reserved for Ann"], "reserved for Ann"), (TEXTS, ["Second-hand"], "Second-hand"),
    ],
)  # fmt: skip
def test_a_new_kind_of_value_in_an_ignored_column_is_asked_about_once(
    owner: Owner, first: list[str], later: list[str], new: str
) -> None:
    owner.read(*column(*first), ignored=("Vitrine",))
    assert owner.asked(*column(*later)) == {"Vitrine": (new,)}
    owner.read(*column(*later), ignored=("Vitrine",))
    assert owner.read(*column(*first, *later)).has_memory


@pytest.mark.parametrize(
    ("first", "later"),
    [
        (["2026-01-03"], ["2026-02-11"]),
        (["12 Dec"], ["3 Jan"]),
        (["oui", "cave"], ["OUI"]),
        (TEXTS, ["by me"]),
        (["a"], [""]),
    ],
)
def test_dates_and_free_text_in_an_ignored_column_may_change(owner: Owner, first: list[str], later: list[str]) -> None:
    owner.read(*column(*first), ignored=("Vitrine",))
    assert owner.read(*column(*later)).open_columns() == []


def test_ignored_notes_still_withdraw_a_book_that_is_later_marked_as_sold(owner: Owner) -> None:
    owner.read(*column(*TEXTS, heading="Notes"), ignored=("Notes",))
    assert values(owner.read(*column("SOLD", heading="Notes")), "for_sale") == [(False,)]


def test_one_sold_book_does_not_explain_the_other_notes(owner: Owner) -> None:
    meanings = dict.fromkeys(("sold", "sold 12 Dec", "reserved for Ann"), NOT_FOR_SALE) | {"second-hand": USED}
    lines = column(*meanings, heading="Notes")
    assert owner.asked(*lines) == {"Notes": tuple(meanings)}
    found = owner.read(*lines, values={"Notes": meanings})
    assert values(found, "for_sale", "condition") == [(False, "")] * 3 + [(None, "Used")]


@pytest.mark.parametrize("answer", [{"ignored": ("Notes",)}, {"columns": {"status": "Notes"}}])
def test_an_answer_about_notes_covers_only_the_notes_that_were_shown(owner: Owner, answer: dict[str, Any]) -> None:
    lines = column("sold", "signed", heading="Notes")
    assert values(owner.read(*lines, **answer), "for_sale") == [(False,), (None,)]
    assert values(owner.read(*lines), "for_sale") == [(False,), (None,)]
    assert owner.asked(*lines, "Sedge,8,reserved for Ann") == {"Notes": ("reserved for Ann",)}


def test_a_question_about_free_text_shows_the_doubtful_values(owner: Owner) -> None:
    (notes,) = owner.unclear(*column(*TEXTS, "reserved for Ann", "reserved for Bob")).open_columns()
    assert notes.listing.endswith("and many more, including reserved for Ann")


def test_a_shelf_that_may_be_a_reservation_is_a_question_for_each_file(owner: Owner) -> None:
    lines = column("B2", "reserved for Ann", heading="Shelf")
    (note,) = owner.read(*lines, columns={"location": "Shelf"}).notes
    assert note == Containing("“reserved for Ann”", "not for sale")
    assert [each.field for each in owner.unclear(*lines).questions] == ["location"]


@pytest.mark.parametrize(
    "other",
    [
        "https://covers.example/media/large/{}.jpg",
        "front cover of {}.png",
        "books-fiction-paperback-{}",
        "A quiet tale of a {}.",
        "Two sisters wait all night by the {} for a brother who never comes",
    ],
)
def test_titles_are_offered_before_links_and_blurbs(owner: Owner, other: str) -> None:
    lines = (f"{other.format('ferry')},7.99,Winter Ferry", f"{other.format('lock')},12.50,The Last Lock")
    assert owner.unclear(*lines).questions[0].answers()[0].columns == {"title": "#3"}


def test_a_column_that_was_empty_is_asked_about_when_it_has_data(owner: Owner) -> None:
    owner.read("Title,Ticket,Sale price", "Kelp,9,", columns={"price": "Ticket"})
    assert owner.asked("Title,Ticket,Sale price", "Kelp,9,7") == {"Sale price": ("7",)}


def test_a_remembered_column_without_a_heading_may_be_missing(owner: Owner) -> None:
    owner.read("Title,Ticket,", "Kelp,9,a", columns={"price": "Ticket"}, ignored=("#3",))
    assert values(owner.read("Title,Ticket", "Kelp,8"), "price_cents") == [(800,)]


def test_the_values_of_an_ignored_column_are_not_stored(owner: Owner) -> None:
    owner.read(*column("ann@example.org"), ignored=("Vitrine",))
    assert [b"ann" in each for each in owner.stored.values()] == [False]


@pytest.mark.parametrize(("above", "name"), [([], "delivery.csv"), (["Prices in USD"], "list.csv")])
def test_remembered_choices_do_not_silence_a_doubt_about_one_file(owner: Owner, above: list[str], name: str) -> None:
    lines, columns = ("Title,Price,Qty", "Kelp,9,2"), {"price": "Price", "copies": "Qty"}
    owner.read(*lines, columns=columns)
    assert "price" in [each.field for each in still_open(owner.unclear(*above, *lines, name=name).questions)]


@pytest.mark.parametrize(
    ("heading", "name", "choices", "later"),
    [
        ("Stück", "list.csv", {"columns": {"received": "Stück"}}, (None, 2, None)),
        ("Stück", "list.csv", {"columns": {"copies": "Stück"}, "counts": Counts.ON_HAND}, (2, None, Counts.ON_HAND)),
        ("Qty", "delivery.csv", {"columns": {"received": "Qty"}}, (None, 2, None)),
        ("Qty", "list.csv", {"columns": {"received": "Qty"}}, (2, None, None)),
        ("Qty", "list.csv", {"counts": Counts.ON_HAND}, (2, None, None)),
    ],
)
def test_what_quantities_mean_is_remembered_unless_the_file_could_be_either_kind(
    owner: Owner, heading: str, name: str, choices: dict[str, Any], later: tuple[object, ...]
) -> None:
    owner.read(f"SKU,{heading}", "k1,5", name=name, **choices)
    found = owner.read(f"SKU,{heading}", "k1,2", name=name)
    assert (found.rows[0].copies, found.rows[0].copies_added, found.choices.counts) == later


def test_a_total_is_not_guessed_after_the_choice_of_a_delivery_was_forgotten(owner: Owner) -> None:
    lines = ("SKU,Stock,Qty", "k1,5,2")
    owner.read(*lines, columns={"received": "Qty"}, ignored=("Stock",))
    assert [each.field for each in owner.unclear(*lines).questions] == ["copies"]


def test_a_total_overrides_a_remembered_delivery(owner: Owner) -> None:
    owner.read("SKU,Stück", "k1,5", columns={"received": "Stück"})
    assert values(owner.read("SKU,Stück", "k1,2", counts=Counts.ON_HAND), "copies", "copies_added") == [(2, None)]


@pytest.mark.parametrize(
    ("header", "encoding", "first", "later"),
    [
        ("Title,Price", "cp1252", "Les Misérables", "El niño y el mar"),
        ("Titre,Quantité", "cp1252", "Les Misérables", "Sœur Anne"),
        ("Title,Price", "cp1251", "Война и мир", "Тихий Дон"),
        ("Title,Price", "iso-8859-2", "Śledztwo i księgi", "Pożegnanie z świętą łąką"),
    ],
)
def test_a_confirmed_encoding_is_remembered(owner: Owner, header: str, encoding: str, first: str, later: str) -> None:
    assert owner.unclear(header, f"{first},9", saved_as=encoding).questions[0].field == "encoding"
    owner.read(header, f"{first},9", saved_as=encoding, encoding=encoding)
    for saved_as in (encoding, "utf-8", encoding):
        found = owner.read(header, f"{later},9", saved_as=saved_as)
        assert values(found, "title") == [(later,)]
        assert found.notes == ([] if saved_as == "utf-8" else [Containing(encoding)])


def test_an_encoding_is_remembered_although_the_guess_garbles_the_header(owner: Owner) -> None:
    lines = ("Title,Price,Başlık", "Kelp,9,a")
    owner.read(*lines, saved_as="cp1254", encoding="cp1254", ignored=("Başlık",))
    assert "Başlık" in [column.heading for column in owner.read(*lines, saved_as="cp1254").columns]


@pytest.mark.parametrize(
    ("title", "saved_as"),
    [("Война и мир", "cp1251"), ("Księgi Jakubowe i Śledztwo", "cp1250"), ("Récit d'été de la F\udcc3e", "utf-8")],
    ids=["Russian", "Polish", "damaged UTF-8"],
)
def test_a_remembered_encoding_that_does_not_fit_is_a_question(owner: Owner, title: str, saved_as: str) -> None:
    owner.read("Title,Price", "Les Misérables,9", saved_as="cp1252", encoding="cp1252")
    assert owner.unclear("Title,Price", f"{title},9", saved_as=saved_as).questions[0].field == "encoding"


WOOCOMMERCE = {
    "English": (
        "ID;Type;SKU;Name;Published;Is featured?;Visibility in catalog;Tax status;Tax class;In stock?;Stock;"
        "Backorders allowed?;Sold individually?;Weight (kg);Allow customer reviews?;Regular price;Images;"
        "Download limit;Upsells;Position;Attribute 1 name;Attribute 1 value(s);Attribute 1 visible;Attribute 1 global"
    ),
    "German": (
        "ID;Typ;Artikelnummer;Name;Veröffentlicht;Ist hervorgehoben?;Sichtbarkeit im Katalog;Steuerstatus;Steuerklasse;"
        "Vorrätig?;Bestand;Lieferrückstände erlaubt?;Nur einzeln verkaufen?;Gewicht (kg);Kundenrezensionen erlauben?;"
        "Regulärer Preis;Bilder;Downloadlimit;Zusatzverkäufe;Position;Attribut 1 Name;Attribut 1 Wert(e);"
        "Attribut 1 Sichtbar;Attribut 1 Global"
    ),
}
WOOCOMMERCE_ROW = (
    "1;simple;k1;Kelp;1;0;visible;taxable;reduced;1;3;0;0;0.4;1;9;k.jpg;-1;9780140444308;0;Author;Ann Reed;1;1"
)


@pytest.mark.parametrize("language", WOOCOMMERCE)
def test_woocommerces_own_columns_are_no_question(owner: Owner, language: str) -> None:
    header = WOOCOMMERCE[language]
    found = owner.read(header, WOOCOMMERCE_ROW)
    assert values(found, "title", "author", "isbn", "copies", "for_sale") == [("Kelp", "Ann Reed", "", 3, True)]
    asked = owner.asked(f"{header};Meta: _signed;Vitrine", f"{WOOCOMMERCE_ROW};yes;oui")
    assert list(asked) == ["Meta: _signed", "Vitrine"]


@pytest.mark.parametrize(
    "lines",
    [
        (
            (
                "Handle,Title,Variant Grams,Variant Inventory Policy,Variant Fulfillment Service,Variant Price,"
                "Variant Compare At Price,Variant Requires Shipping,Variant Taxable,Image Position,Variant Weight Unit"
            ),
            "k,Kelp,400,deny,manual,9,12,true,true,1,kg",
        ),
        ("Token,Item Name,Price,Item Type,Shipping Enabled,Default Unit Cost", "T,Kelp,9,Physical good,N,4"),
        ("item-name,seller-sku,price,open-date,fulfillment-channel", "Kelp,k,9,2001-01-31,DEFAULT"),
        ("Item number,Title,Custom label (SKU),Format,Sold quantity,Watchers", "1,Kelp,k,FIXED_PRICE,4,2"),
        ("Title,Author l-f,My Rating,Date Added,Exclusive Shelf,Price", 'Kelp,"Reed, Ann",4,2001/01/31,read,9'),
        ("Title,Sort Character,Primary Author,ISBN,Entry Date,Work id", "Kelp,1,Ann Reed,,2001-01-31,17"),
    ],
    ids=["Shopify", "Square", "Amazon", "eBay", "Goodreads", "LibraryThing"],
)
def test_another_systems_own_columns_are_no_question(owner: Owner, lines: tuple[str, ...]) -> None:
    assert values(owner.read(*lines), "title") == [("Kelp",)]


def test_a_systems_own_column_is_a_question_if_it_may_withdraw_a_book(owner: Owner) -> None:
    asked = owner.asked("Type,Name,Published,Regular price,Purchase note", "simple,Kelp,1,9,reserved for Ann")
    assert list(asked) == ["Purchase note"]
