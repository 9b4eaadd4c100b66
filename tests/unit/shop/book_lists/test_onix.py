"""An ONIX 3 message becomes a table with one row for each product."""

import io
import re
import tracemalloc
from datetime import UTC, datetime
from decimal import Decimal
from unittest import mock

import pytest

from bookstore.shop.book_lists import shop_time
from bookstore.shop.book_lists.onix import message as onix
from bookstore.shop.book_lists.tables import BrokenCell, Cell, FileTables, read_tables
from bookstore.shop.books.imports import read_list
from bookstore.shop.errors import InvalidInputError
from tests.support.wording import Containing
from tests.unit.shop.book_lists import reading

NAMESPACE = "http://ns.editeur.org/onix/3.0/"


def tag(name: str, *children: str, **fields: str) -> str:
    return f"<{name}>{''.join(tag(key, text) for key, text in fields.items())}{''.join(children)}</{name}>"


def title(*elements: str, kind: str = "01") -> str:
    return tag("TitleDetail", *elements, TitleType=kind)


def element(level: str = "01", **fields: str) -> str:
    return tag("TitleElement", TitleElementLevel=level, **fields)


def price(amount: str, kind: str = "02", currency: str = "EUR", *children: str, **fields: str) -> str:
    return tag("Price", *children, PriceType=kind, PriceAmount=amount, CurrencyCode=currency, **fields)


def dated(amount: str, role: str, date: str) -> str:
    return price(amount, "02", "EUR", tag("PriceDate", PriceDateRole=role, Date=date))


def supply(*children: str, **fields: str) -> str:
    return tag("ProductSupply", tag("SupplyDetail", *children, **fields))


def message(*records: str, attributes: str = 'release="3.0"') -> str:
    return f"<ONIXMessage {attributes}>{''.join(records)}</ONIXMessage>"


def read(content: str | bytes) -> FileTables:
    return read_tables(io.BytesIO(content.encode() if isinstance(content, str) else content))


def first_row(content: str | bytes) -> dict[Cell, Cell]:
    header, row = read(content).tables[0].rows
    return dict(zip(header, row, strict=True))


def product(*blocks: str, header: str = "") -> dict[Cell, Cell]:
    return first_row(message(header, tag("Product", *blocks)))


KELP = tag("DescriptiveDetail", title(element(TitleText="Kelp")))
REFERENCE = tag("Header", DefaultCurrencyCode="EUR", DefaultPriceType="04") + tag(
    "Product",
    tag("ProductIdentifier", ProductIDType="01", IDTypeName="Work", IDValue="W7"),
    tag("ProductIdentifier", ProductIDType="01", IDTypeName="SKU", IDValue="00123"),
    tag("ProductIdentifier", ProductIDType="15", IDValue="9781999900113"),
    tag(
        "DescriptiveDetail",
        tag("Collection", title(element("02", TitleText="Harbour Tales"))),
        title(element(TitleText="Das Salzbuch"), kind="03"),
        title(
            element("02", TitleText="Tales"), element(TitlePrefix="The", TitleWithoutPrefix="Salt", Subtitle="A Log")
        ),
        tag("Contributor", SequenceNumber="10", ContributorRole="A01", PersonNameInverted="Brontë, Ann"),
        tag("Contributor", SequenceNumber="1", ContributorRole="B06", PersonName="A Translator"),
        tag("Contributor", SequenceNumber="2", ContributorRole="A01", NamesBeforeKey="Mara", KeyNames="Quill"),
        tag("Language", LanguageRole="02", LanguageCode="fre"),
        tag("Language", LanguageRole="01", LanguageCode="ger"),
        tag("Subject", SubjectSchemeIdentifier="20", SubjectHeadingText="salt; debt"),
        tag("Subject", "<MainSubject/>", SubjectSchemeIdentifier="93", SubjectHeadingText="Sea stories"),
        ProductForm="BC",
    ),
    tag(
        "CollateralDetail",
        tag("TextContent", TextType="03", ContentAudience="02", Text="For the trade only."),
        tag("TextContent", TextType="02", ContentAudience="00", Text="Short."),
        tag("TextContent", TextType="03", ContentAudience="00", Text="<p>Salt &amp; <em>debt</em>.</p><p>More.</p>"),
    ),
    tag(
        "PublishingDetail",
        tag("Publisher", PublishingRole="01", PublisherName="Tide"),
        tag("PublishingDate", PublishingDateRole="01", Date="20190304"),
        PublishingStatus="04",
    ),
    tag("RelatedMaterial", tag("RelatedProduct", tag("ProductIdentifier", ProductIDType="15", IDValue="1"))),
    supply(tag("Stock", OnHand="2"), tag("Stock", OnHand="1"), tag("Price", PriceAmount="12.50")),
)
SHORT_TAGS = """
    DefaultCurrencyCode m186 DefaultPriceType x310 ProductIDType b221 IDTypeName b233 IDValue b244 ProductForm b012
    TitleType b202 TitleElementLevel x409 TitleText b203 TitlePrefix b030 TitleWithoutPrefix b031 Subtitle b029
    SequenceNumber b034 ContributorRole b035 PersonName b036 PersonNameInverted b037 NamesBeforeKey b039 KeyNames b040
    LanguageRole b253 LanguageCode b252 MainSubject x425 SubjectSchemeIdentifier b067 SubjectHeadingText b070
    TextType x426 ContentAudience x427 Text d104 PublishingRole b291 PublisherName b081 PublishingDateRole x448
    Date b306 PublishingStatus b394 OnHand j350 PriceAmount j151 PartNumber x410 CollectionType x329
    CollectionSequenceType x479 CollectionSequenceNumber x481
"""


def shortened(xml: str) -> str:
    short = dict(re.findall(r"(\w+) (\w+)", SHORT_TAGS))
    return re.sub(r"(</?)(\w+)", lambda found: found[1] + short.get(found[2], found[2].lower()), xml)


def declared(encoding: str) -> bytes:
    return f'<?xml version="1.0" encoding="{encoding}"?>\n{message(REFERENCE)}'.encode(encoding)


VARIANTS = {
    "reference names": message(REFERENCE),
    "a namespace": message(REFERENCE, attributes=f'release="3.1" xmlns="{NAMESPACE}reference"'),
    "short tags": f'<ONIXmessage release="3.0" xmlns="{NAMESPACE}short">{shortened(REFERENCE)}</ONIXmessage>',
    "a byte order mark and a blank line": b"\xef\xbb\xbf\n" + declared("UTF-8"),
    **{encoding: declared(encoding) for encoding in ("ISO-8859-1", "UTF-16", "GB18030")},
}


@pytest.mark.parametrize("variant", VARIANTS)
def test_every_variant_of_a_message_gives_the_same_row(variant: str) -> None:
    assert read(VARIANTS[variant]).layout == "ONIX"
    assert first_row(VARIANTS[variant]) == {
        "Title": "Tales: The Salt: A Log (Harbour Tales)",
        "Author": "Mara Quill; Ann Brontë",
        "ISBN": "9781999900113",
        "SKU": "00123",
        "Price": Decimal("12.50"),
        "Currency": "EUR",
        "Copies": 3,
        "Year": "2019",
        "Subjects": "Sea stories; salt; debt",
        "Description": "<p>Salt &amp; <em>debt</em>.</p><p>More.</p>",
        "Format": "Paperback",
        "Publisher": "Tide",
        "Language": "German",
        "Status": "for sale",
    }


@pytest.mark.parametrize(
    ("elements", "expected"),
    [
        (element(TitlePrefix="L'", TitleWithoutPrefix="Étang"), "L'Étang"),
        (element("02", TitleText="Harbour Tales") + element(PartNumber="Volume 2"), "Harbour Tales, Volume 2"),
        (element(TitleText="Why Salt?", Subtitle="An Answer"), "Why Salt? An Answer"),
        (element(TitleText="Kelp", Subtitle="long " * 50), f"Kelp: {'long ' * 38}lon…"),
        (element("02", TitleText="Tidal Physics") + element(TitleText="Workbook"), "Tidal Physics: Workbook"),
        (element(TitleText="Ebb") + element("02", TitleText="Tides", PartNumber="2"), "Tides, 2: Ebb"),
        (element("02", TitleText="Tides") + element(TitleText="Ebb", PartNumber="Book 2"), "Tides, Book 2: Ebb"),
        (element("02", TitleText="Tides", PartNumber="2") + element(PartNumber="Part 1"), "Tides, 2: Part 1"),
        (element("02", TitleText="Tides", PartNumber="2", Subtitle="North"), "Tides, 2: North"),
        (element("02", TitleText="Tides", PartNumber="2") + element(TitleText="Tides"), "Tides, 2"),
        (element("02", TitleText="Tides", PartNumber="2") + element(TitleText="Tides 02"), "Tides 02"),
        (element("02", TitleText="Tides") + element(TitleText="Tides Workbook"), "Tides Workbook"),
        (element("02", TitleText="Tides") + element("03", PartNumber="4") + element(TitleText="Ebb"), "Tides, 4: Ebb"),
        (
            element("02", TitleText="Tides") + element("03", TitleText="Level 1") + element(TitleText="Ebb"),
            "Tides: Level 1: Ebb",
        ),
        (element(TitleText="Tides 12", PartNumber="2"), "Tides 12, 2"),
        (element(TitleText="Tide Tables", YearOfAnnual="2031"), "Tide Tables, 2031"),
        (element(TitleText="Poems and Letters", Subtitle="Letters"), "Poems and Letters: Letters"),
    ],
)
def test_a_title_is_joined_from_its_parts(elements: str, expected: str) -> None:
    assert product(tag("DescriptiveDetail", title(elements)))["Title"] == expected


def collection(*children: str, kind: str = "10", **fields: str) -> str:
    return tag("Collection", title(element("02", TitleText="Tides", **fields)), *children, CollectionType=kind)


SECOND = tag("CollectionSequence", CollectionSequenceType="03", CollectionSequenceNumber="2")


@pytest.mark.parametrize(
    ("collections", "own", "expected"),
    [
        (collection(), element(TitleText="Ebb"), "Ebb (Tides)"),
        (collection(PartNumber="2"), element(TitleText="Ebb", Subtitle="A Log"), "Ebb: A Log (Tides, 2)"),
        (collection(SECOND), element(TitleText="Ebb"), "Ebb (Tides, 2)"),
        (collection() + collection(PartNumber="2"), element(TitleText="Ebb", PartNumber="2"), "Ebb (Tides, 2)"),
        (collection(PartNumber="2"), element(TitleText="Tides"), "Tides, 2"),
        (collection(PartNumber="2"), element(TitleText="Tides, Vol. 2"), "Tides, Vol. 2"),
        (collection(), element(PartNumber="Volume 2"), "Tides, Volume 2"),
        (collection(kind="11", PartNumber="940"), element(TitleText="Ebb"), "Ebb"),
    ],
)
@pytest.mark.parametrize("with_tags", [str, shortened])
def test_a_title_has_its_collection(collections: str, own: str, expected: str, with_tags) -> None:
    assert product(with_tags(tag("DescriptiveDetail", collections, title(own))))["Title"] == expected


@pytest.mark.parametrize(
    ("detail", "former"),
    [
        (title(element("02", TitleText="Tidal Physics"), element(TitleText="Workbook")), "Workbook"),
        (collection(PartNumber="2") + title(element(TitleText="Ebb &amp;amp; Flow")), "Ebb & Flow"),
        (title(element(TitleText="Kelp", Subtitle="long " * 50)), "Kelp"),
        (title(element(TitleText="Tides 12", PartNumber="2")), "Tides 12"),
        (title(element(TitleText="Poems and Letters", Subtitle="Letters")), "Poems and Letters"),
    ],
)
def test_a_row_knows_the_title_that_release_2_0_gave_it(detail: str, former: str) -> None:
    found = reading.read(message(tag("Product", tag("DescriptiveDetail", detail))))
    assert reading.values(found, "former_title") == [(former,)]


@pytest.mark.parametrize("written", ["s&#156;ur&#133; ", "s&amp;#156;ur&amp;#133; ", "s\x9cur\x85 "])
def test_a_control_character_is_read_as_the_windows_character_that_it_stands_for(written: str) -> None:
    detail = tag("DescriptiveDetail", title(element(TitleText=f"Ma {written}Anne")))
    blurb = tag("CollateralDetail", tag("TextContent", TextType="03", Text=f"Une {written}Anne."))
    found = reading.read(message(tag("Product", detail, blurb)))
    assert reading.values(found, "title", "description") == [("Ma sœur… Anne", "Une sœur… Anne.")]


def test_a_book_without_an_author_is_credited_to_its_editor() -> None:
    editor = tag("Contributor", ContributorRole="B01", CorporateName="Tide Society")
    assert product(tag("DescriptiveDetail", editor))["Author"] == "Tide Society"


@pytest.mark.parametrize(
    ("prices", "amount", "currency"),
    [
        (price("9", currency="GBP") + price("7", "05") + price("11", "01") + price("12"), 12, "EUR"),
        (price("13") + price("12", "04"), 12, "EUR"),
        (price("8", PriceQualifier="06") + price("12", PriceQualifier="05"), 12, "EUR"),
        (dated("10", "15", "2001") + dated("14", "14", "29990101") + dated("12", "24", "2002010129981231"), 12, "EUR"),
        (price("11", "01", "USD") + price("9", currency="GBP"), 9, "GBP"),
    ],
)  # fmt: skip
def test_the_price_is_todays_consumer_price_with_tax(prices: str, amount: int, currency: str) -> None:
    found = product(supply(prices))
    assert (found["Price"], found["Currency"]) == (amount, currency)


@pytest.mark.parametrize(
    ("offer", "reason"),
    [
        (price("12", "01", "USD"), "excludes tax"),
        (price("9", currency="GBP") + dated("12", "15", "2001"), "has expired"),
        (price("12", "07"), "is a trade or special price"),
        (price("12", MinimumOrderQuantity="10"), "is a trade or special price"),
        (price("12", "02", "EUR", tag("PriceCondition", PriceConditionType="10")), "is a trade or special price"),
        (dated("12", "14", "29990101T0900"), "is a future price"),
        (dated("12", "15", "2001"), "has expired"),
        (price("12", ""), "has no price type"),
        (price("12", currency=""), "has no currency"),
        (price("NaN"), "is not an amount"),
    ],
)
def test_any_other_price_is_refused_with_its_reason(offer: str, reason: str) -> None:
    cell = product(supply(offer))["Price"]
    assert isinstance(cell, BrokenCell)
    assert cell.reason == Containing(reason, "no current consumer price")


@pytest.mark.parametrize(
    ("blocks", "copies"),
    [
        (supply(tag("Stock", OnHand="4")) * 2, 4),
        (supply(tag("Stock", OnHand="-2")), 0),
        (supply(tag("Stock", OnHand="4", OnOrder="50", Proximity="05")), 4),
        (supply(tag("Stock", OnHand="many")), BrokenCell("many", "is not a number of copies")),
        (
            supply(tag("Stock", OnHand="9", Proximity="01")),
            BrokenCell("9", "is only an estimate of the stock, according to the ONIX record"),
        ),
        (supply(ProductAvailability="21"), ""),
    ],
)
def test_the_copies_are_the_stock_on_hand(blocks: str, copies: Cell) -> None:
    assert product(blocks)["Copies"] == copies


@pytest.mark.parametrize(
    ("blocks", "status"),
    [
        (tag("NotificationType", "05") + supply(ProductAvailability="21"), "not for sale"),
        (tag("PublishingDetail", PublishingStatus="02"), "not for sale"),
        (tag("PublishingDetail", PublishingStatus="07"), "not for sale"),
        (tag("PublishingDetail", PublishingStatus="07") + supply(ProductAvailability="21"), "for sale"),
        (tag("PublishingDetail", PublishingStatus="04") + supply(ProductAvailability="46"), "not for sale"),
        (tag("PublishingDetail", tag("PublishingDate", PublishingDateRole="02", Date="29990101")), "not for sale"),
        (supply(ProductAvailability="31"), "for sale"),
        (supply(ProductAvailability="99"), ""),
    ],
)
def test_the_status_follows_the_notification_the_publisher_and_the_supplier(blocks: str, status: str) -> None:
    assert product(KELP, blocks)["Status"] == status


def test_a_price_in_pounds_does_not_prevent_a_withdrawal() -> None:
    found = product(supply(price("9", currency="GBP"), ProductAvailability="49"))
    assert (found["Status"], found["Price"], found["Currency"]) == ("not for sale", "", "")


def test_a_record_with_only_an_isbn_says_what_it_lacks() -> None:
    found = product(tag("ProductIdentifier", ProductIDType="15", IDValue="9781999900113"))
    assert found["Title"] == BrokenCell("9781999900113", "is an ONIX record without a title, author, price or stock")


def test_the_notes_count_what_the_bookseller_should_check() -> None:
    test, several = tag("Product", KELP, NotificationType="89"), tag("Product", KELP, supply(price("12"), price("13")))
    found = read(message(test, several, REFERENCE))
    assert [row[4] if row else None for row in found.tables[0].rows[1:]] == [None, 12, Decimal("12.50")]
    causes = ("test records", "copies=0", "several consumer prices")
    assert found.notes == [Containing(cause, "(1 of 3 records)") for cause in causes]


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        ('<!DOCTYPE ONIXMessage SYSTEM "onix.dtd"><ONIXMessage>&eacute;</ONIXMessage>', "is ONIX 2.1 or older"),
        (message(attributes='release="2.1"'), "is ONIX 2.1: ask its sender for ONIX 3"),
        ("<rss><channel/></rss>", "root element <rss>, not an ONIX 3 message"),
        (message(tag("Header")), "has no products"),
        (message(REFERENCE).removesuffix("</ONIXMessage>"), "not valid XML"),
        ('<?xml version="1.0"?>', "not valid XML"),
        ('<!DOCTYPE a [<!ENTITY b "c">]>' + message("&b;"), "declares entities"),
        ('<?xml version="1.0" encoding="klingon"?>' + message(), "unknown encoding"),
        (message(REFERENCE).encode("latin-1"), "is not valid utf-8"),
        (message(tag("Product", "x" * 200_000)), "a record of more than 100,000 characters"),
    ],
    ids=range(10),
)
def test_other_xml_is_refused(content: str | bytes, expected: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(onix, "RECORD_LENGTH_MAX", 100_000)
    with pytest.raises(InvalidInputError, match=expected):
        read(content)


def test_a_message_is_never_held_in_memory_as_a_whole() -> None:
    content = message(tag("Product", KELP, tag("ContentDetail", "x" * 50_000)) * 200).encode()
    tracemalloc.start()
    try:
        assert len(read(content).tables[0].rows) == 201
        assert tracemalloc.get_traced_memory()[1] < len(content) / 5
    finally:
        tracemalloc.stop()


def test_a_price_without_tax_is_read_once_the_user_confirms_it() -> None:
    offers = (price("9", currency="GBP") + price("11.99", "01"), price("7", "01") + price("8"))
    feed = message(*(tag("Product", KELP, supply(each)) for each in offers))
    assert list(map(str, reading.read(feed).problems)) == [
        'row 2, Price: “11.99 EUR” excludes tax: if your shop charges no tax, choose price="Price with or without tax"'
    ]
    confirmed = reading.read(feed, columns={"price": "Price with or without tax"})
    assert reading.values(confirmed, "price_cents") == [(1199,), (800,)]


def test_the_confirmation_does_not_admit_an_expired_price() -> None:
    expired = price("5", "01", "EUR", tag("PriceDate", PriceDateRole="15", Date="2001"))
    feed = message(*(tag("Product", KELP, supply(each)) for each in (price("7", "01"), expired)))
    found = reading.read(feed, columns={"price": "Price with or without tax"})
    assert [row.price_cents for row in found.rows] == [700]
    assert "“5 EUR” has expired" in found.problems[0].message


@pytest.mark.parametrize(("time_zone", "cents"), [("Europe/London", 1_200), ("Asia/Tokyo", 900)])
def test_a_dated_price_follows_the_shops_calendar(time_zone: str, cents: int) -> None:
    prices = supply(dated("12", "15", "20300317"), dated("9", "14", "20300318"))
    table = "Type,SKU,Name,Published,In stock?,Regular price,Sale price,Date sale price starts\n"
    table += "simple,k,Kelp,1,1,12,9,2030-03-18"
    with mock.patch.object(shop_time, "datetime", now=datetime(2030, 3, 17, 18, tzinfo=UTC).astimezone):
        for text in (message(tag("Product", KELP, prices)), table):
            assert read_list(io.BytesIO(text.encode()), time_zone=time_zone).rows[0].price_cents == cents
