"""The importer never ignores a qualifier, such as a unit, on a price, quantity or status column.

If a column is ambiguous, the user must say what it means.
"""

import re

import pytest

from bookstore.shop.book_lists.columns import Column, suggestions
from bookstore.shop.errors import InvalidInputError
from tests.support.wording import Containing
from tests.unit.shop.book_lists.reading import asked, read, values


@pytest.mark.parametrize(
    ("headings", "cells"),
    [
        ("Price (cents)", "1250"), ("priceCents", "1250"), ("Price in EUR", "12.50"), ("price_eur", "12.50"),
        ("Price (incl. 9% VAT)", "12.50"), ("Preis inkl. MwSt.", "12,50"), ("Prix TTC", "12,50"),
        ("Bruttopreis", "12,50"), ("Price (cost);Our price", "6.10;12.50"),
        ("Net price;Gross price", "11.47;12.50"),
        ("Einkaufspreis;Verkaufspreis", "6,10;12,50"), ("Omahind;Müügihind (€)", "6,10;12,50"),
        ("Price (USD);Price (€)", "14;12.50"), ("Price ($);Price", "14;12.50"), ("Price;Currency", "12.50;eur"),
        ("Price;Discount", "12.50;0"), ("RRP;Price", ";12.50"), ("Price;Cost;Cost currency", "12.50;7;USD"),
        ("Precio de coste;Precio con IVA", "6,10;12,50"), ("Prezzo", "12,50"), ("Prijs", "12,50"),
    ],
)  # fmt: skip
def test_the_selling_price_is_found(headings: str, cells: str) -> None:
    assert values(read(f"Title;{headings}", f"Kelp;{cells}"), "price_cents") == [(1250,)]


@pytest.mark.parametrize(
    ("headings", "cells", "copies", "added"),
    [
        ("Qty (sold);Qty left", "40;3", 3, None), ("Copies;Sold", "3;40", 3, None),
        ("Stock;Qty on order", "3;9", 3, None), ("Stock;Min stock;Page count", "3;1;99", 3, None),
        ("# of copies", "3", 3, None), ("Stock #;Qty", "77;3", 3, None),
        ("Bestellmenge;Lagerbestand", "9;3", 3, None), ("Qty;Available", "3;yes", 3, None),
        ("Qty;Received", "3;2024-05-01", 3, None), ("Qty (received)", "5", None, 5),
        ("Qty ordered;Qty delivered", "9;5", None, 5), ("Menge (geliefert)", "+5", None, 5),
        ("Quantité reçue", "5", None, 5), ("Kogus (saabunud)", "5", None, 5), ("In stock?", "1", None, None),
        ("In stock?", "0", 0, None), ("In stock", "no", 0, None), ("Status", "Sold out", 0, None),
        ("En stock ?;Stock", "1;45", 45, None), ("Cantidad;Cantidad vendida", "5;9", 5, None),
    ],
)  # fmt: skip
def test_a_total_is_told_from_a_delivery_and_from_other_numbers(
    headings: str, cells: str, copies: int | None, added: int | None
) -> None:
    assert values(read(f"Title;{headings}", f"Kelp;{cells}"), "copies", "copies_added") == [(copies, added)]


@pytest.mark.parametrize(
    ("heading", "cell", "for_sale"),
    [
        ("Status", "For sale", True), ("Status", "SOLD", False), ("Status", "", None), ("Statut", "Brouillon", False),
        ("Staatus", "müüdud", False), ("Active", "no", False), ("Archived", "Y", False), ("Archived", "N", None),
        ("Sold?", "x", False), ("Date sold", "2024-05-01", False), ("Published", "FALSE", False),
        ("Published", "1999", None), ("Veröffentlicht", "-1", False), ("Tax status", "taxable", None),
        ("Published", "−1", False), ("Published", "1.0", True),
    ],
)  # fmt: skip
def test_a_status_says_whether_the_book_is_for_sale(heading: str, cell: str, for_sale: bool | None) -> None:
    assert values(read(f"Title;Price;{heading}", f"Kelp;9;{cell}"), "for_sale") == [(for_sale,)]


def test_a_book_that_is_not_for_sale_needs_no_valid_price() -> None:
    assert values(read("Title,Price,Status", "Kelp,0.00,draft"), "price_cents", "for_sale") == [(None, False)]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("Title,Price (cost)\nKelp,6", 'may not hold the price: choose price="Price (cost)" to sell'),
        ("Title,Price excl. VAT\nKelp,6", "“Price excl. VAT” may not hold the price"),
        ("Titel,Nettopreis\nKelp,6", "“Nettopreis” may not hold the price"),
        ("Title,Price (members)\nKelp,6", "“Price (members)” may not hold the price"),
        ("Title,Price %\nKelp,6", "“Price %” may not hold the price"),
        ("Title,Price,New price\nKelp,6,7", 'may change the price: choose price="Price"'),
        ("Title,Price,Discount\nKelp,6,10%", "“Discount” may change the price"),
        ("Title,Price,Price\nKelp,6,7", 'choose price="#2"'),
        ("Title,Price (CAD)\nKelp,6", "not in CAD"),
        ("title,priceGBP\nKelp,6", "not in GBP"),
        ("Title,Price in dollars\nKelp,6", "not in dollars"),
        ("All prices in USD\nTitle,Price\nKelp,6", "headed “All prices in USD”"),
        ("Prices excl. VAT\nTitle,Price\nKelp,6", "headed “Prices excl. VAT”"),
        ("Delivery note 17\nTitle,Qty\nKelp,6", 'received="Qty" to add “Qty” to the stock'),
        ("Title,Qty (sold)\nKelp,6", "“Qty (sold)” may not hold the copies"),
        ("Title,Count (boxes)\nKelp,6", "“Count (boxes)” may not hold the copies"),
        ("Title,Qty +/-\nKelp,6", 'received="Qty +/-" to add'),
        ("Title,Qty,Qty reserved\nKelp,6,2", "“Qty reserved” may change the copies"),
        ("Title,Qty,Sold\nKelp,6,1", "“Sold” may not hold the status"),
        ("Title,Qty,Web status\nKelp,6,off", "“Web status” may not hold the status"),
        ("Title,Qty,Net sales\nKelp,6,70", 'a column “Net sales”, so “Qty” may not be the stock'),
        ("Title,Qty,Sales (€)\nKelp,6,70", "a column “Sales (€)”"),
        ("Artikelname,Menge,Umsatz Netto\nKelp,6,70", "a column “Umsatz Netto”"),
        ("Werk,Betrag\nKelp,6", 'a column of titles, ISBNs or SKUs: choose title="Werk"'),
    ],
)  # fmt: skip
def test_an_unclear_column_is_refused_with_the_choice_that_settles_it(text: str, message: str) -> None:
    with pytest.raises(InvalidInputError, match=re.escape(message)) as raised:
        read(text)
    assert raised.value.argument == "column"


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("title,price,currency\nKelp,12.50,USD", "row 2, currency: “USD” is not the shop's currency"),
        ("Titel,Preis,Währung\nKelp,12.50,CHF", "row 2, Währung: “CHF” is not the shop's currency"),
        ("Title,Price,Copies\nKelp,12,50,3", "row 2: has more cells than the header"),
        ("Title,Price,Copies,Notes\nKelp,12,50,3,", "row 2: has more cells than the header"),
        ("Title,Price,Copies,\nKelp,12,50,3", "row 2: has more cells than the header"),
        ("Title,Qty,Qty received\nKelp,3,5", "row 2, Qty received: “5” is a delivery, but the row also has a total"),
        ("Title,Qty,In stock?\nKelp,3,no", "row 2, In stock?: “no” means out of stock, but the row has 3 in stock"),
    ],
)
def test_a_row_whose_meaning_is_in_doubt_is_rejected(text: str, problem: str) -> None:
    found = read(text)
    assert [str(each)[: len(problem)] for each in found.problems] == [problem]
    assert not found.rows


def test_a_trailing_separator_is_harmless() -> None:
    assert values(read("Title,Price,Copies", "Kelp,12.50,30,"), "price_cents", "copies") == [(1250, 30)]


def test_chosen_columns_override_headers_and_qualifiers() -> None:
    found = read(
        "Werk,Price,Price (net),Qty (received),Status",
        "Kelp,9,12.50,5,mint",
        columns={"title": "werk", "price": "Price (net)", "copies": "#4", "condition": "Status"},
    )
    assert values(found, "title", "price_cents", "copies", "condition") == [("Kelp", 1250, 5, "mint")]
    assert found.sources == {"title": "Werk", "price": "Price (net)", "copies": "Qty (received)", "condition": "Status"}
    assert found.notes == ["These columns are not used: Price."]


def test_a_quantity_can_be_chosen_as_a_delivery() -> None:
    found = read("Delivery note", "SKU,Qty", "k1,5", columns={"received": "Qty"})
    assert values(found, "sku", "copies", "copies_added") == [("k1", None, 5)]


def test_an_empty_header_ignores_the_field() -> None:
    found = read("Title,Price (USD),Qty,In stock?", "Kelp,9,0,no", columns={"price": "", "copies": ""})
    assert values(found, "price_cents", "copies") == [(None, None)]


def test_a_choice_keeps_the_unit_and_the_polarity_of_its_column() -> None:
    found = read("Title,Price (cents),Sold", "Kelp,1250,1", columns={"price": "Price (cents)", "status": "Sold"})
    assert values(found, "price_cents", "for_sale") == [(1250, False)]


def test_defaults_stand_in_for_missing_columns_and_empty_cells() -> None:
    found = read("Title,Qty,In stock?", "A,3,", "B,,", "C,,no", defaults={"copies": "1", "price": "4,50"})
    assert values(found, "copies", "price_cents") == [(3, 450), (1, 450), (0, 450)]
    assert (found.sources["copies"], found.sources["price"]) == ("Qty, default “1”", "default “4,50”")


def test_a_default_price_settles_the_doubt_about_a_net_price() -> None:
    assert values(read("Title,Net price", "Kelp,6", defaults={"price": "9"}), "price_cents") == [(900,)]


def test_a_default_makes_a_single_column_a_list() -> None:
    found = read("ISBN", "9781999900113", defaults={"received": "1"})
    assert values(found, "isbn", "copies_added") == [("9781999900113", 1)]


@pytest.mark.parametrize(
    ("argument", "given", "message"),
    [
        ("column", {"cost": "Price"}, "“cost” is not one of the fields title, author, isbn, price"),
        ("column", {"price": "Ours"}, "there is no column “Ours”: the columns are “Title”, “Price”, “Price \\(£\\)”"),
        ("column", {"price": "Price (£)"}, "not in £"),
        ("default", {"title": "Kelp"}, "“title” is not one of the fields author, price"),
        ("default", {"copies": "many"}, "copies: “many” is not a number"),
    ],
)
def test_an_invalid_choice_or_default_is_explained(argument: str, given: dict[str, str], message: str) -> None:
    with pytest.raises(InvalidInputError, match=message) as raised:
        read("Title,Price,Price (£)", "Kelp,9,8", **{f"{argument}s": given})
    assert raised.value.argument == argument


@pytest.mark.parametrize(
    ("text", "field", "offered"),
    [
        ("Title,In stock,Qty\nKelp,1,45\nBees,0,0", "copies", ["Qty"]),
        ("Title,In stock,Qty\nKelp,1,45", "copies", ["Qty", "In stock"]),
        ("Title,Price,RRP\nKelp,on request,7", "price", ["RRP"]),
        ("Title,Price,Price\nKelp,ask,7", "price", ["#3"]),
        ("Title,Price,New price\nKelp,,7", "price", ["New price"]),
        ("Title,Price,RRP\nKelp,ask,ask", "price", []),
        ("Title,Stock flag\nKelp,1\nBees,0", "copies", []),
        ("Nr,Art,Werk\n1,simple,Kelp Harvest\n2,simple,Bees", "title", ["Werk", "Art"]),
        ("Token,Item Name,Current Quantity A,Current Quantity B\nT,Kelp,,4", "copies", ["Current Quantity B"]),
        (
            "sku,composite_quantity,name,retail_price,inventory_Main\nR1,,Reed Beds,9.00,3\nB1,2,Gift set,20.00,",
            "copies",
            ["inventory_Main", "composite_quantity"],
        ),
    ],
)
def test_a_column_is_suggested_only_if_its_values_fit(text: str, field: str, offered: list[str]) -> None:
    assert asked(text)[field] == offered


@pytest.mark.parametrize(
    ("heading", "offered", "withdrawn"),
    [
        ("Viditelnost", "visible", "hidden"), ("Publikováno", "1", "-1"), ("Stage", "", "Draft"),
        ("Show on website", "yes", "no"), ("Hide on website", "no", "yes"), ("Do not publish", "", "x"),
    ],
)  # fmt: skip
def test_an_unknown_column_that_may_withdraw_a_book_is_a_question(heading: str, offered: str, withdrawn: str) -> None:
    lines = (f"Title,Price,{heading}", f"Kelp,9,{offered}", f"Bees,8,{withdrawn}")
    with pytest.raises(InvalidInputError, match=f'“{withdrawn}” in the column .* status="{heading}" to let'):
        read(*lines)
    assert [row.title for row in read(*lines, columns={"status": heading}).rows if row.for_sale is False] == ["Bees"]
    ignored = read(*lines, columns={"status": ""})
    assert values(ignored, "for_sale") == [(None,), (None,)]
    assert Containing(f"“{heading}”", "not for sale", "ignored") in ignored.notes


def test_a_doubtful_status_can_be_declined_without_losing_the_known_one() -> None:
    lines = ("Title,Published,Jacket", "A,1,removed", "B,0,")
    with pytest.raises(InvalidInputError, match=r'status="Jacket" to let .* or status="Published"'):
        read(*lines)
    assert values(read(*lines, columns={"status": "Published"}), "for_sale") == [(True,), (False,)]


def test_confirming_one_doubtful_status_keeps_the_others() -> None:
    lines = ("Title,Archived,Stage,Shown", "A,no,live,visible", "B,yes,live,", "C,no,draft,", "D,no,live,hidden")
    assert values(read(*lines, columns={"status": "Stage"}), "for_sale") == [(True,), (False,), (False,), (False,)]


def test_confirming_a_status_keeps_a_recognised_flag_but_adopts_no_unknown_one() -> None:
    lines = ("Title,Active (0/1),Online only,Published", "A,1,0,1", "B,0,1,1", "C,1,1,0")
    assert values(read(*lines, columns={"status": "Active (0/1)"}), "for_sale") == [(True,), (False,), (False,)]


@pytest.mark.parametrize(
    ("heading", "cells"),
    [("Signed", "yes no"), ("Grade", "A D"), ("Difference", "0 0 1 -1"), ("Series", "Hidden Tides Moor"),
     ("Reading status", "ended"), ("Website", "shop.example no")],
)  # fmt: skip
def test_a_column_that_only_resembles_a_status_is_no_question(heading: str, cells: str) -> None:
    found = read(f"Title,Price,{heading}", *(f"Kelp,9,{cell}" for cell in cells.split()))
    assert found.notes == [f"These columns are not used: {heading}."]


def test_the_best_column_is_suggested_first() -> None:
    note, mixed, numbers = (Column(index, name) for index, name in enumerate("ABC"))
    body = [["Signed", "9.50", "4.00"], ["Torn", "ask", "5.00"]]
    assert suggestions("price", [note, mixed, numbers], body) == [numbers, mixed]
    assert suggestions("price", [note], body) == []
