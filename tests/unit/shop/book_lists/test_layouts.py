"""The exports of other shop systems can be imported unedited. The headers are real, and the rows are invented."""

import pytest

from bookstore.shop.errors import InvalidInputError
from tests.support.wording import Containing
from tests.unit.shop.book_lists.reading import read, values

SHOPIFY_HEADERS = [
    (
        "Handle,Title,Body (HTML),Vendor,Published,Option1 Name,Option1 Value,Option2 Name,Option2 Value,Variant SKU,"
        "Variant Inventory Qty,Variant Price,Variant Compare At Price,Variant Barcode,Image Src,Gift Card,Status"
    ),
    (
        "URL handle,Title,Description,Vendor,Published on online store,Option1 name,Option1 value,Option2 name,"
        "Option2 value,SKU,Inventory quantity,Price,Price / Canada,Barcode,Product image URL,Gift card,Status"
    ),
]
SQUARE = (
    (
        "Token,Item Name,Variation Name,SKU,GTIN,Price,Online Sale Price,Archived,Default Unit Cost,"
        "Enabled Quay,Current Quantity Quay,New Quantity Quay,Price Quay,Enabled Mill,Current Quantity Mill,Price Mill"
    ),
    "T1,Kelp,Regular,k1,9781999900113,12.50,,N,6.10,Y,3,,,Y,8,14.00",
    "T2,Bees,Hardback,,,20.00,18.00,N,,Y,1,4,,N,0,",
    "T3,Gulls,Regular,g1,,5.00,,Y,,Y,0,,,Y,0,",
)


@pytest.mark.parametrize("header", SHOPIFY_HEADERS)
def test_shopify_variants_inherit_from_their_product(header: str) -> None:
    found = read(
        header,
        "kelp,Kelp,<p>A tale.</p>,Gull,true,Cover,Paperback,Condition,New,'007,3,12.50,15,'9781999900113,,,active",
        "kelp,,,,,,Hardback,,Used,k2,-1,20.00,,,,,",
        "kelp,,,,,,,,,,,,,,b,,",
        "bees,Bees,,,true,Title,Default Title,,,,2,8.00,,883412345678,,,draft",
        "bees,,,,,,Signed,,,,1,9.00,,,,,",
        "gift,Gift card,,,true,Value,10,,,,0,10.00,,,,true,active",
    )
    assert found.layout == "Shopify"
    assert values(found, "title", "format", "condition", "sku", "isbn", "price_cents", "copies", "for_sale") == [
        ("Kelp", "Paperback", "New", "007", "9781999900113", 1250, 3, True),
        ("Kelp", "Hardback", "Used", "k2", "", 2000, 0, True),
        ("Bees", "", "", "", "", 800, 2, False),
        ("Bees", "Signed", "", "", "", 900, 1, False),
    ]
    assert values(found, "author", "publisher", "description")[1] == ("", "Gull", "A tale.")


def test_untracked_shopify_stock_is_not_a_count() -> None:
    header = (
        "Handle,Title,Variant Inventory Tracker,Variant Inventory Qty,Variant Price,Author (product.metafields.x.y)"
    )
    found = read(header, "a,A,,0,9,Mara Quill", "b,B,shopify,0,9,")
    assert values(found, "copies", "author") == [(None, "Mara Quill"), (0, "")]


def test_woocommerce_variations_inherit_from_their_parent() -> None:
    found = read(
        "ID,Type,SKU,Name,Published,Description,In stock?,Stock,Regular price,Parent,"
        "Attribute 1 name,Attribute 1 value(s),Attribute 2 name,Attribute 2 value(s)",
        "2,variation,k1,Kelp - Soft,1,,1,3,12.50,id:1,Cover,Soft,,",
        r'1,variable,kelp,Kelp,1,One.\nTwo.,1,,,,Cover,"Soft, Hard",Author,Mara Quill',
        "3,variation,,Kelp - Hard,1,,0,,20,kelp,Cover,Hard,,",
        "4,variable,bees,Bees,-1,,1,,,,,,,",
        "5,variation,b1,Bees - Soft,1,,1,2,8,bees,Cover,Soft,,",
        "6,simple,g1,Gulls,1,,1,,5,,Pages,99,ISBN,9781999900113",
        "7,grouped,set,All three,1,,1,,,,,,,",
    )
    assert found.layout == "WooCommerce"
    assert values(found, "title", "author", "format", "sku", "price_cents", "copies", "for_sale") == [
        ("Kelp", "Mara Quill", "Soft", "k1", 1250, 3, True),
        ("Kelp", "Mara Quill", "Hard", "3", 2000, 0, True),
        ("Bees", "", "Soft", "b1", 800, 2, False),
        ("Gulls", "", "", "g1", 500, None, True),
    ]
    assert (found.rows[0].description, found.rows[0].year, found.rows[3].isbn) == ("One.\nTwo.", None, "9781999900113")
    assert found.sources["author"] == "Attribute 2 value(s)"


def test_a_stock_that_variations_share_is_not_given_to_each() -> None:
    found = read("ID,Type,Name,Stock,Regular price,Parent", "1,variable,Kelp,5,,", "2,variation,Kelp - A,parent,9,id:1")
    assert "share one stock" in found.problems[0].message


@pytest.mark.parametrize(
    ("sale", "cents"),
    [
        (",,", 800),
        ("6,,", 600),
        ("6,2001-01-01 0:00:00,2999-01-01 23:59:59", 600),
        ("6,,2001-01-31", 800),
        ("6,2001/01/31,31.01.2999", 600),
        ("6,2999-01-01,", 800),
    ],
)
def test_a_sale_price_applies_between_its_dates(sale: str, cents: int) -> None:
    found = read("Name,Regular price,Sale price,Date sale price starts,Date sale price ends", f"Bees,8,{sale}")
    assert values(found, "price_cents") == [(cents,)]


def test_square_asks_which_location_to_read() -> None:
    with pytest.raises(InvalidInputError, match=r'locations \(Quay, Mill\).* copies="Current Quantity Quay"'):
        read(*SQUARE)
    found = read(*SQUARE, columns={"copies": "Current Quantity Mill"})
    assert values(found, "sku", "format", "price_cents", "copies", "for_sale") == [
        ("k1", "", 1400, 8, True),
        ("T2", "Hardback", 1800, 0, False),
        ("g1", "", 500, 0, False),
    ]


def test_square_with_one_location_prefers_the_new_quantity() -> None:
    found = read(*(line.rsplit(",", 3)[0] for line in SQUARE))
    assert found.layout == "Square"
    assert values(found, "isbn", "price_cents", "copies")[:2] == [("9781999900113", 1250, 3), ("", 1800, 4)]


def test_amazon_codes_become_words() -> None:
    found = read(
        "item-name;listing-id;seller-sku;price;quantity;product-id-type;item-condition;product-id;pending-quantity;status",
        "Kelp;L1;k1;12,50;3;2;11;9781999900113;1;Active",
        "Kelp;L2;;4,00;1;1;3;1999900111;0;Inactive",
        f"{'Long ' * 50};L3;g1;5,00;1;1;1;B00ABCDEFG;0;Active",
    )
    assert found.layout == "Amazon"
    assert values(found, "sku", "isbn", "condition", "price_cents", "copies", "for_sale") == [
        ("k1", "9781999900113", "New", 1250, 3, True),
        ("L2", "9781999900113", "Used - Good", 400, 1, False),
        ("g1", "", "Used - Like New", 500, 1, True),
    ]
    assert found.rows[2].title == f"{'Long ' * 39}Long…"
    assert Containing("currency", "euros") in found.notes


def test_abebooks_listings_are_separate_copies() -> None:
    found = read(
        "listingid\ttitle\tauthor\tprice\tquantity\tbindingtext\tbookcondition\tpublishername\tyearpublished",
        "1\tKelp\tMara Quill\t12.50\t\tHardcover\tFine\tGull Press\t2019",
        "2\tKelp\tMara Quill\t4.00\t0\tSoftcover\tPoor\t\t",
    )
    assert found.layout == "AbeBooks"
    assert values(found, "sku", "copies", "format", "condition", "publisher", "year") == [
        ("1", 1, "Hardcover", "Fine", "Gull Press", 2019),
        ("2", 0, "Softcover", "Poor", "", None),
    ]


@pytest.mark.parametrize("headings", ["ID\tSTATUS", "ID\tSTATUS(D=remove)", "Book ID\tStatus"])
def test_a_biblio_record_number_is_the_sku(headings: str) -> None:
    found = read(
        f"{headings}\tPRICE\tAUTHOR\tTITLE", "54\tFor sale\t4.00\tMara Quill\tKelp", "55\tD\t8\tTom Fenwick\tBees"
    )
    assert values(found, "sku", "book_id", "for_sale") == [("54", "", True), ("55", "", False)]


def test_librarything_columns_keep_their_own_meanings() -> None:
    found = read(
        "Book Id\tTitle\tPrimary Author\tPublication\tDate\tSummary\tMedia\tBarcode\tISBN\tCopies\tList Price\t"
        "Purchase Price\tLending Status",
        "17\tKelp\tMara Quill\tGull Press (2019), 320 pages\t2019\tKelp by Mara Quill\tPaperback\t4\t"
        "[1999900111]\t3\t12.50\t6\tOut",
        "18\tBees\t\t\t?\t\t\t\t[]\t1\t\t\t",
    )
    assert found.layout == "LibraryThing"
    assert values(found, "sku", "author", "publisher", "year", "description", "isbn", "price_cents", "copies") == [
        ("17", "Mara Quill", "Gull Press", 2019, "", "9781999900113", 1250, 3),
        ("18", "", "", None, "", "", None, 1),
    ]


def test_goodreads_provides_the_books_and_a_default_provides_the_price() -> None:
    found = read(
        "Book Id,Title,Author,Author l-f,Additional Authors,ISBN,ISBN13,Binding,Read Count,Owned Copies",
        '9,Kelp,Mara Quill,"Quill, Mara",Tom Fenwick,"=""1999900111""","=""0012345000010""",Paperback,2,1',
        defaults={"price": "5"},
    )
    assert found.layout == "Goodreads"
    assert values(found, "author", "isbn", "format", "price_cents", "copies") == [
        ("Mara Quill, Tom Fenwick", "9781999900113", "Paperback", 500, 1)
    ]


def test_text_in_the_shops_own_export_is_not_html() -> None:
    found = read("Title,Copies,Description,Book id,Copies at export", "a < b &amp; c,2,Use <b> for bold.,own-1f,3")
    assert values(found, "title", "description", "book_id", "copies", "copies_exported") == [
        ("a < b &amp; c", "Use <b> for bold.", "own-1f", 2, 3)
    ]


@pytest.mark.parametrize("book_id", ["own-1f", "emma"])
def test_an_export_without_most_columns_keeps_its_ids(book_id: str) -> None:
    assert values(read("Book id,Price", f"{book_id},9"), "book_id", "sku") == [(book_id, "")]


@pytest.mark.parametrize(
    ("header", "author"),
    [
        (
            (
                "ID;Typ;Artikelnummer;GTIN, UPC, EAN oder ISBN;Name;Veröffentlicht;Sichtbarkeit im Katalog;"
                "Datum, an dem der Angebotspreis endet;Vorrätig?;Bestand;Angebotspreis;Regulärer Preis;"
                "Übergeordnetes Produkt;Attribut 1 Name;Attribut 1 Wert(e)"
            ),
            "Autor",
        ),
        (
            (
                "ID;Type;UGS;GTIN, UPC, EAN ou ISBN;Nom;Publié;Visibilité dans le catalogue;Date de fin de promo;"
                "En stock\xa0?;Stock;Tarif promo;Tarif régulier;Parent;Nom de l’attribut 1;Valeur(s) de l’attribut 1 "
            ),
            "Auteur",
        ),
        (
            (
                "ID;Tipo;SKU;GTIN, UPC, EAN o ISBN;Nombre;Publicado;Visibilidad en el catálogo;"
                "Día en que termina el precio rebajado;¿Existencias?;Inventario;Precio rebajado;Precio normal;Superior;"
                "Nombre del atributo 1;Valor(es) del atributo 1"
            ),
            "Autor",
        ),
        (
            (
                "Identyfikator;Rodzaj;SKU;GTIN, UPC, EAN lub ISBN;Nazwa;Opublikowano;Widoczność w katalogu;"
                "Data zakończenia promocji;W magazynie?;Stan magazynowy;Cena promocyjna;Cena;Nadrzędny;"
                "Nazwa atrybutu 1;Wartości atrybutu 1"
            ),
            "Autor",
        ),
    ],
    ids=["German", "French", "Spanish", "Polish"],
)
def test_woocommerce_is_read_in_other_languages(header: str, author: str) -> None:
    found = read(
        header,
        f"1;simple;k1;9781999900113;Kelp;1;visible;;1;45;9,5;14;;{author};Mara Quill",
        "2;simple;g1;;Gulls;1;visible;2001-01-31;0;;3;8;;;",
        "3;simple;s1;;Salt;1;hidden;;1;2;;9;;;",
        "4;variable;;;Bees;-1;visible;;1;;;;;;",
        "5;variation;b1;;Bees - Soft;1;visible;;1;3;;24;id:4;;",
    )
    assert values(found, "title", "author", "isbn", "sku", "price_cents", "copies", "for_sale") == [
        ("Kelp", "Mara Quill", "9781999900113", "k1", 950, 45, True),
        ("Gulls", "", "", "g1", 800, 0, True),
        ("Salt", "", "", "s1", 900, 2, False),
        ("Bees", "", "", "b1", 2400, 3, False),
    ]


def test_the_settings_of_a_wordpress_theme_are_not_a_status() -> None:
    found = read("Type,Name,Published,Regular price,Attribute 1 visible,Meta: sidebar", "simple,Kelp,1,9,0,disabled")
    assert values(found, "for_sale") == [(True,)]


def test_ebay_auctions_and_the_totals_of_variations_are_left_out() -> None:
    found = read(
        "Item number,Title,Variation details,Custom label (SKU),Available quantity,Format,Currency,Start price,"
        "Reserve price,Current price,Sold quantity,P:EAN,P:ISBN",
        "101,Kelp,,k1,2,FIXED_PRICE,EUR,9.0,,8.0,4,Does not apply,9781999900113",
        "102,Atlas,,a1,1,AUCTION,EUR,0.99,50.0,0.99,0,,",
        "103,Bees,Cover=Soft;Hard,,4,FIXED_PRICE,EUR,5.0,,5.0,0,,",
        "103,Bees,Cover=Soft,b1,1,FIXED_PRICE,EUR,5.0,,,0,,",
        "103,Bees,Cover=Hard,b2,3,FIXED_PRICE,EUR,7.0,,,0,,",
    )
    assert values(found, "title", "sku", "isbn", "format", "price_cents", "copies") == [
        ("Kelp", "k1", "9781999900113", "", 800, 2),
        ("Bees", "b1", "", "Soft", 500, 1),
        ("Bees", "b2", "", "Hard", 700, 3),
    ]
    assert found.notes[1:] == [Containing("Row 3", "auction", "left out")]


SHOPIFY_INVENTORY = "Handle,Title,Option1 Value,SKU,Location,Available"


def test_shopify_stock_is_added_up_over_locations() -> None:
    found = read(
        SHOPIFY_INVENTORY,
        "kelp,Kelp,Soft,,Quay,3",
        "kelp,Kelp,Hard,,Quay,not stocked",
        "kelp,Kelp,Soft,,Mill,7",
        "kelp,Kelp,Hard,,Mill,2",
    )
    assert values(found, "format", "copies", "location") == [("Soft", 10, ""), ("Hard", 2, "")]
    assert found.notes[0] == Containing("Row 4", "added", "row 2")


@pytest.mark.parametrize(("count", "problem"), [("many", "is not a number"), ("10000", "more than 10,000 copies")])
def test_a_problem_at_one_location_rejects_the_whole_item(count: str, problem: str) -> None:
    found = read(SHOPIFY_INVENTORY, "kelp,Kelp,Soft,k1,Quay,3", f"kelp,Kelp,Soft,k1,Mill,{count}")
    assert not found.rows
    assert [(each.row, problem in each.message) for each in found.problems] == [(3, True)]


def test_a_repeated_location_is_not_counted_twice() -> None:
    assert values(read(SHOPIFY_INVENTORY, *["kelp,Kelp,Soft,k1,Quay,3"] * 2), "copies") == [(3,), (3,)]


def test_another_system_with_handles_and_options_is_not_shopify() -> None:
    header = "Handle,SKU,Name,Option 1 name,Option 1 value,Price,In stock"
    found = read(header, "reed,10001,Reed Beds,,,9.00,3")
    assert (found.layout, values(found, "title", "copies")) == ("", [("Reed Beds", 3)])
