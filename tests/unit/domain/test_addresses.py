import pytest

from utils.domain.order import Address
from utils.i18n.countries import CODES, country_code
from utils.i18n.translation import use_locale
from utils.text.addresses import address_lines


@pytest.mark.parametrize(
    ("typed", "label"),
    [
        ("1 Main St|Austin|TX|78701|USA", "Ada|1 Main St|Austin, TX 78701|United States"),
        ("1 Main St|New York|New York|10001|US", "Ada|1 Main St|New York, New York 10001|United States"),
        ("1 Main St|Austin|||US", "Ada|1 Main St|Austin|United States"),
        ("2 Rue Neuve|Luxembourg||1234|Luxembourg", "Ada|2 Rue Neuve|L-1234 Luxembourg|Luxembourg"),
        ("2 Rue Neuve|Luxembourg|Luxembourg|L-1234|LU", "Ada|2 Rue Neuve|L-1234 Luxembourg|Luxembourg"),
        ("Flat 2\n1 Quay St|Whitby||YO21 1AA|UK", "Ada|Flat 2|1 Quay St|Whitby|YO21 1AA|United Kingdom"),
        ("Große Str. 1|Gießen|Hessen|35390|Deutschland", "Ada|Große Str. 1|35390 Gießen|Hessen|Germany"),
        ("Raekoja 1|Tartu|Tartu|51003|EE", "Ada|Raekoja 1|51003 Tartu|Estonia"),
        ("千代田1-1|千代田区|東京都|100-0001|日本", "〒100-0001|東京都|千代田区|千代田1-1|Ada|Japan"),
        ("1-1 Chiyoda|Chiyoda-ku|Tōkyō|100-0001|JP", "Ada|1-1 Chiyoda|Chiyoda-ku, Tōkyō|100-0001|Japan"),
        ("中山路1号|南京市|江苏省|210000|CN", "210000|江苏省南京市|中山路1号|Ada|China"),
        ("1 Orchard Rd|Singapore||238823|SG", "Ada|1 Orchard Rd|SINGAPORE 238823|Singapore"),
        ("1 Yellow Rd|Emerald City|North|123|Oz", "Ada|1 Yellow Rd|123 Emerald City|North|Oz"),
        ("100%N %n|%Z||1|DE", "Ada|100%N %n|1 %Z|Germany"),
        ("||||", "Ada"),
    ],
)
def test_an_address_is_laid_out_for_its_country(typed: str, label: str) -> None:
    assert address_lines("Ada", Address(*typed.split("|"))) == label.split("|")


@pytest.mark.parametrize("typed", [("Street 1", "City", "State", "98765"), ("通り1", "市", "県", "98765")])
def test_no_country_loses_a_typed_field(typed: tuple[str, str, str, str]) -> None:
    for code in CODES:
        label = "\n".join(address_lines("Ada", Address(*typed, code)))
        assert [text for text in ("Ada", *typed) if text not in label] == [], code
        assert country_code(label.splitlines()[-1]) == code


def test_a_country_is_known_by_the_names_that_people_use() -> None:
    names = {
        "Kosovo": "XK", "xk": "XK", "Kosovë": "XK", "St Lucia": "LC", "St. Lucia": "LC", "Saint Lucia": "LC",
        "Ivory Coast": "CI", "Cote d'Ivoire": "CI", "Trinidad & Tobago": "TT", "Trinidad and Tobago": "TT",
        "St Kitts and Nevis": "KN", "Cape Verde": "CV", "Congo": "CG", "DR Congo": "CD", "Europe": None,
    }  # fmt: skip
    assert {name: country_code(name) for name in names} == names


@pytest.mark.parametrize("language", ["de", "es", "fr"])
def test_every_country_is_read_back_in_the_shop_s_language(language: str) -> None:
    with use_locale(language):
        names = {code: address_lines("Ada", Address("", "", "", "", code))[-1] for code in CODES}
    assert names["DE"] == {"de": "Deutschland", "es": "Alemania", "fr": "Allemagne"}[language]
    assert [name for code, name in names.items() if country_code(name) != code] == []


def test_a_translated_country_may_be_typed_without_its_accents() -> None:
    names = {"Oesterreich": "AT", "osterreich": "AT", "Großbritannien": "GB", "Etats Unis": "US", "EE. UU.": "US"}
    assert {name: country_code(name) for name in names} == names


def test_a_second_address_line_stands_between_the_name_and_the_street() -> None:
    locker = Address("Packstation 142", "Berlin", "", "10115", "DE", street2="12345678")
    assert address_lines("Ada", locker) == ["Ada", "12345678", "Packstation 142", "10115 Berlin", "Germany"]
    tokyo = Address("千代田1-1", "千代田区", "東京都", "100-0001", "JP", street2="さくらビル")
    assert address_lines("Ada", tokyo)[-4:-1] == ["千代田1-1", "さくらビル", "Ada"]


@pytest.mark.parametrize(
    ("street", "second", "country", "lines"),
    [
        ("Hauptstraße", "12a", "DE", ["Hauptstraße 12a"]),
        ("Straße des 17. Juni", "Nr. 3-5", "DE", ["Straße des 17. Juni Nr. 3-5"]),
        ("Graben", "7/2/14", "AT", ["Graben 7/2/14"]),
        ("Calle Mayor", "12, 3º B", "ES", ["Calle Mayor 12, 3º B"]),
        ("Packstation", "142", "DE", ["Packstation 142"]),
        ("Hauptstraße 5", "12", "DE", ["Hauptstraße 5", "12"]),
        ("rue de Rivoli", "12 bis", "FR", ["12 bis rue de Rivoli"]),
        ("1 High Street", "4B", "GB", ["4B", "1 High Street"]),
        ("Hauptstraße 5", "3M GmbH", "DE", ["3M GmbH", "Hauptstraße 5"]),
        ("Packstation 142", "123 456", "DE", ["123 456", "Packstation 142"]),
    ],
)
def test_a_house_number_in_the_second_line_joins_its_street(
    street: str, second: str, country: str, lines: list[str]
) -> None:
    assert address_lines("Ada", Address(street, "", "", "", country, street2=second))[1:-1] == lines
