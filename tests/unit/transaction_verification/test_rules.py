"""The checks of items (event A) and user data (event B) report every error, and accept legitimate input."""

import pycountry
import pytest
from hypothesis import given, strategies as st
from i18naddress import load_validation_data

from utils.domain.order import Address, Customer, OrderItem
from utils.verification.address_rules import address_rules
from utils.verification.rules import check_items, check_user, is_contact

CUSTOMER = Customer("Mari Maasikas", "mari@example.com")
ADDRESS = Address("Narva mnt 18", "Tartu", "", "51009", "Estonia")


def item_reasons(items: list[OrderItem], unknown: list[str] | None = None) -> list[tuple[str, str]]:
    return [(reason.code, reason.field) for reason in check_items(items, unknown or [])]


def user_reasons(
    customer: Customer = CUSTOMER, address: Address = ADDRESS, *, terms: bool = True
) -> list[tuple[str, str]]:
    return [(reason.code, reason.field) for reason in check_user(customer, address, terms_accepted=terms)]


def test_an_order_of_known_books_passes() -> None:
    assert item_reasons([OrderItem("1984", 1), OrderItem("Book A", 10_000)]) == []


def test_an_order_needs_items() -> None:
    assert item_reasons([]) == [("items_missing", "/items")]


def test_a_book_that_is_no_longer_sold_is_named_by_its_label() -> None:
    (reason,) = check_items([OrderItem("Dune [0a1b2c3d]", 1, "Dune")], ["Dune [0a1b2c3d]"])
    assert reason.message == "We do not sell a book called “Dune”."


def test_every_wrong_item_is_reported() -> None:
    items = [OrderItem("1984", 1), OrderItem("Nonesuch", 1), OrderItem(" ", 2), OrderItem("Book A", 0)]
    assert item_reasons(items, ["Nonesuch"]) == [
        ("book_unknown", "/items/1/name"),
        ("title_missing", "/items/2/name"),
        ("quantity_invalid", "/items/3/quantity"),
    ]


def test_the_message_names_the_unknown_book() -> None:
    [reason] = check_items([OrderItem("Nonesuch", 1)], ["Nonesuch"])
    assert "Nonesuch" in reason.message


def test_a_complete_user_passes() -> None:
    assert user_reasons() == []


def test_all_missing_fields_are_reported_together() -> None:
    assert user_reasons(Customer(" ", ""), Address("", " ", "", "", ""), terms=False) == [
        ("name_missing", "/user/name"),
        ("contact_missing", "/user/contact"),
        ("street_missing", "/billingAddress/street"),
        ("city_missing", "/billingAddress/city"),
        ("country_missing", "/billingAddress/country"),
        ("zip_missing", "/billingAddress/zip"),
        ("terms_not_accepted", "/termsAndConditionsAccepted"),
    ]


@pytest.mark.parametrize(
    "contact",
    [
        "john.doe@example.com", "a@b.co", "first+tag@sub.domain.example.org", "olga@mail.ru", "x@suspicious.ru",
        "jüri@näide.ee", "+372 5555 5555", "(555) 123-4567", "555123", "8.800.555-35-35", "+1 608-271-1234 x11",
        "(608) 272-1234 ext. 11", "+372 5555 5555,,12#", "(+351) 912 345 678",
    ],
)  # fmt: skip
def test_plausible_contacts_pass(contact: str) -> None:
    assert is_contact(contact)


@pytest.mark.parametrize(
    "contact",
    [
        "john", "john@", "@example.com", "john@example", "john@.com", "john@example..com", "john@exa mple.com",
        "a@b@c.com", "john@example.c", "12345", "+", "------", "1234567890123456", "+372 5555 5555 ext",
        "٣٧٢٥٥٥٥٥٥٥٥", "()" * 10, "ann,lee@example.com", "ann@example.co,uk", "ann..lee@example.com",
        "ann.@example.com", "ann@my_host.com", "ann(home)@example.com", "ann.lee@example",
    ],
)  # fmt: skip
def test_implausible_contacts_are_refused(contact: str) -> None:
    assert not is_contact(contact)
    assert user_reasons(Customer("Mari", contact)) == [("contact_invalid", "/user/contact")]


@given(st.text(max_size=500))
def test_no_contact_crashes(contact: str) -> None:
    is_contact(contact)


@pytest.mark.parametrize(
    ("postal_code", "country"),
    [
        ("62701", "USA"), ("62701-1234", "us"), ("12345", "United States"), ("51009", "Estonia"), ("EE-51009", "EE"),
        ("sw1a 1aa", "UK"), ("M5V 3L9", "Canada"), ("1012 AB", "Netherlands"), ("00100", " Finland "),
        ("LV-1010", "Latvia"), ("1010", "LV"), ("whatever 1", "Atlantis"), ("", "Atlantis"), ("", "Ireland"),
        ("999077", "HK"), ("D-10115", "Deutschland"), ("DE-10115", "DEU"), ("CH-8001", "Schweiz"),
        ("A-1010", "Austria"),
        ("S-114 55", "Sverige"), ("NL-1012 AB", "The Netherlands"), ("GB-SW1A 1AA", "United Kingdom"),
        ("SW1A  1AA", "UK"), ("CF 242NY", "Wales"), ("BFPO 57", "Great Britain"), ("00 950", "Polska"),
        ("1000", "Portugal"), ("2725-079", "PT"), ("100-0001", "日本"), ("", "Uganda"), ("", "UAE"), ("", "Macau"),
        ("", "Hong Kong SAR"), ("", "Republic of Ireland"), ("", "The Bahamas"), ("Dublin 4", "IE"),
        ("〒060-0001", "Japan"), ("LT01103", "Lietuva"), ("D10115", "Germany"), ("CEP 01310-100", "Brasil"),
        ("CA 94105", "US"), ("RM 00184", "IT"), ("PLZ 10115", "DE"), ("D - 10115", "DE"), ("E1 6AN", "GB"),
        ("D02 X285", "IE"), ("B1636", "AR"), ("F-97400", "RE"), ("FL-9490", "CH"), ("I-47890", "SM"), ("L-1234", "LU"),
        ("S238823", "SG"), ("TK 105 57", "GR"), ("AE 09012", "US"), ("MA-02139", "US"), ("MH-400001", "IN"),
        ("PK 34000", "TR"), ("D-24", "IE"), ("B-1636", "AR"), ("N-4843", "BS"),
    ],
)  # fmt: skip
def test_postal_codes_of_their_country_pass(postal_code: str, country: str) -> None:
    assert user_reasons(address=Address("1 High St", "Town", "", postal_code, country)) == []


@pytest.mark.parametrize(
    ("postal_code", "country", "code"),
    [
        ("1234", "USA", "zip_invalid"), ("ABCDE", "US", "zip_invalid"), ("AA1 1AA", "England", "zip_invalid"),
        ("5100", "Estonia", "zip_invalid"), ("12345", "UK", "zip_invalid"), ("12345\n", "DE", ""),
        ("10115", "Россия", "zip_invalid"), ("10115", "Falkland Islands", "zip_invalid"),
        (" ", "DE", "zip_missing"), ("", "Saksamaa", "zip_missing"),
    ],
)  # fmt: skip
def test_impossible_postal_codes_are_refused(postal_code: str, country: str, code: str) -> None:
    reasons = user_reasons(address=Address("1 High St", "Town", "", postal_code, country))
    assert reasons == ([(code, "/billingAddress/zip")] if code else [])


@pytest.mark.parametrize(
    ("postal_code", "country", "named"),
    [
        ("I-00184", "DE", "Italy"), ("it 00184", "DE", "Italy"), ("ITA-00184", "FR", "Italy"),
        ("F75001", "DE", "France"),
        ("A-1010", "CH", "Austria"), ("CH - 8001", "AT", "Switzerland"), ("L-1234", "BE", "Luxembourg"),
        ("FR-75001", "IT", "France"), ("LT01103", "EE", "Lithuania"), ("D-10115", "IE", "Germany"),
    ],
)  # fmt: skip
def test_a_postal_code_with_another_countrys_prefix_is_refused(postal_code: str, country: str, named: str) -> None:
    [reason] = check_user(CUSTOMER, Address("1 High St", "Town", "", postal_code, country), terms_accepted=True)
    assert (reason.code, reason.field) == ("zip_invalid", "/billingAddress/zip")
    assert named in reason.message


def test_a_refused_postal_code_comes_with_an_example() -> None:
    [reason] = check_user(CUSTOMER, Address("1 High St", "Town", "", "5100", "Estonia"), terms_accepted=True)
    assert "69501" in reason.message


@pytest.mark.parametrize(
    ("country", "postal_code"),
    [("Singapore", "546080"), ("Monaco", "98000"), ("Hong Kong", ""), ("Vatican City", "00120")],
)
def test_a_city_state_needs_no_city(country: str, postal_code: str) -> None:
    assert user_reasons(address=Address("1 High St", "", "", postal_code, country)) == []


@pytest.mark.parametrize(
    "country", ["", " ", "-", "51009", "Select a country", "-- Please choose --", "Country*", "undefined"]
)
def test_a_number_or_placeholder_is_no_country(country: str) -> None:
    assert user_reasons(address=Address("1 High St", "Town", "", "1", country)) == [
        ("country_missing", "/billingAddress/country")
    ]


_KNOWN = load_validation_data("all")


@pytest.mark.parametrize("country", sorted(country.alpha_2 for country in pycountry.countries))
def test_every_country_takes_the_examples_of_its_own_postal_codes(country: str) -> None:
    known = _KNOWN.get(country, {})
    for example in known.get("zipex", "").split(","):
        assert address_rules(country).fits(example)
        assert address_rules(country).fits(example.replace("-", "").replace(" ", "").lower())
