"""Book lists of shops that do not sell in euros."""

import io

import pytest
from openpyxl import Workbook

from bookstore.shop.book_lists.rows import BookRows
from bookstore.shop.books.imports import read_list
from bookstore.shop.errors import InvalidInputError


def read(currency: str, *prices: str, header: str = "Price") -> BookRows:
    lines = [f"Title;{header}", *(f"Book {number};{price}" for number, price in enumerate(prices))]
    return read_list(io.BytesIO("\n".join(lines).encode()), currency=currency, is_strict=False)


@pytest.mark.parametrize(
    ("currency", "typed", "cents"),
    [
        ("GBP", "£12.50", 1250), ("GBP", "12,50 gbp", 1250), ("CAD", "$12.50", 1250), ("CAD", "CA$12.50", 1250),
        ("USD", "US $12.50", 1250), ("CHF", "Fr. 12.-", 1200), ("SEK", "129 kr", 12900), ("PLN", "39,90 zł", 3990),
        ("JPY", "1,200", 1200), ("JPY", "1.200", 1200), ("JPY", "￥１，２００", 1200), ("JPY", "1200円", 1200),
        ("JPY", "1200.00", 1200), ("KWD", "1.250", 1250), ("KWD", "1,25", 1250), ("IDR", "Rp 125000", 12_500_000),
    ],
)  # fmt: skip
def test_a_price_is_read_in_the_shops_currency(currency: str, typed: str, cents: int) -> None:
    assert [row.price_cents for row in read(currency, typed).rows] == [cents]


@pytest.mark.parametrize(
    ("currency", "typed", "cause"),
    [
        ("GBP", "€12.50", "is in €, and the shop's prices are in British pounds"), ("GBP", "12 euros", "is in euros"),
        ("GBP", "1,200", "is ambiguous"), ("CAD", "US$12.50", "is in $"), ("USD", "$12 CAD", "is in CAD"),
        ("JPY", "12.50", "is not a whole number of Japanese yen"), ("JPY", "$1,200", "is in $"),
        ("KWD", "1,250", "is ambiguous"), ("KWD", "1.2505", "more than three decimals"), ("IQD", "12.000", "ambiguous"),
    ],
)  # fmt: skip
def test_a_foreign_or_unclear_price_is_refused(currency: str, typed: str, cause: str) -> None:
    (problem,) = read(currency, typed).problems
    assert cause in problem.message


def test_a_yen_price_is_ambiguous_if_the_list_uses_its_separator_for_decimals() -> None:
    assert "is ambiguous" in read("JPY", "800.00", "1.000").problems[0].message


def test_a_header_means_different_things_in_different_shops() -> None:
    for currency, cents in (("GBP", 900), ("EUR", 1100)):
        assert read(currency, "9;11", header="Price (£);Price (€)").rows[0].price_cents == cents
    for currency, header in (("GBP", "Price (EUR)"), ("JPY", "Price (cents)")):
        with pytest.raises(InvalidInputError, match="the shop's prices are in"):
            read(currency, "9", header=header)


def test_a_workbooks_cell_format_must_be_in_the_shops_currency() -> None:
    workbook, file = Workbook(), io.BytesIO()
    sheet = workbook.worksheets[0]
    for row in (("Title", "Price"), ("Kelp", 9), ("Dulse", 11)):
        sheet.append(row)
    sheet["B2"].number_format, sheet["B3"].number_format = "[$£-809]0.00", "0.00 [$€-407]"
    workbook.save(file)
    found = read_list(io.BytesIO(file.getvalue()), currency="GBP")
    assert ([row.price_cents for row in found.rows], [problem.row for problem in found.problems]) == ([900], [3])


def test_onix_supplies_the_price_in_the_shops_currency() -> None:
    prices = "".join(
        f"<Price><PriceType>02</PriceType><PriceAmount>{amount}</PriceAmount><CurrencyCode>{code}</CurrencyCode></Price>"
        for amount, code in (("11.00", "EUR"), ("1800", "JPY"))
    )
    message = (
        '<ONIXMessage release="3.0"><Product><ProductIdentifier><ProductIDType>15</ProductIDType>'
        "<IDValue>9780261102217</IDValue></ProductIdentifier>"
        f"<ProductSupply><SupplyDetail>{prices}</SupplyDetail></ProductSupply></Product></ONIXMessage>"
    )
    assert read_list(io.BytesIO(message.encode()), currency="JPY").rows[0].price_cents == 1800
    assert "British pounds" in read_list(io.BytesIO(message.encode()), currency="GBP").problems[0].message
