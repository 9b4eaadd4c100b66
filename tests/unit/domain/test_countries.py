"""Reads the names of countries as customers and other shops' lists write them."""

import pycountry
import pytest

from utils.i18n.countries import CODES, country_code, country_name


def test_a_word_that_changes_the_country_is_read() -> None:
    names = {
        "Congo (DRC)": "CD", "Congo (Zaire)": "CD", "Congo (the Democratic Republic of the)": "CD",
        "Republic of China": "TW", "China, Republic of": "TW", "Republic of China (Taiwan)": "TW",
        "China (Hong Kong)": "HK", "Ireland (Northern)": "GB", "Korea (North)": "KP", "Sudan (South)": "SS",
        "Korea (Democratic People's Republic of)": "KP", "Guinea (Equatorial)": "GQ", "Samoa (American)": "AS",
        "France (Réunion)": "RE", "Netherlands (Bonaire)": "BQ", "UK (Jersey)": "JE", "Virgin Islands (US)": "VI",
    }  # fmt: skip
    assert {name: country_code(name) for name in names} == names


def test_a_name_that_may_mean_another_country_is_refused() -> None:
    names = (
        "Georgia (US)", "Georgia (state)", "Ireland (UK)", "Ireland (Belfast)", "Ireland (Ulster)", "Korea (DPRK)",
        "Saint Martin (Dutch part)", "Netherlands (Antilles)", "UK (Channel Islands)", "Germany (Austria)",
        "China SAR", "Jersey City", "Commonwealth of PA", "Germany (DE) (France)", "Germany" + "(x)" * 2_000,
        "France (Tahiti)", "China (Taipei)", "China (ROC)", "UK (St Helier, Jersey)",
    )  # fmt: skip
    assert [name for name in names if country_code(name)] == []


def test_a_town_or_region_in_brackets_leaves_a_country_with_territories_unchanged() -> None:
    names = {"USA (NYC)": "US", "UK (Yorkshire)": "GB", "Australia (Sydney)": "AU", "China (Shenzhen)": "CN"}
    assert {name: country_code(name) for name in names} == names


def test_a_word_that_resembles_a_code_is_not_that_code() -> None:
    names = {"Mỹ": "US", "Bỉ": "BE", "N/A": None, "my": "MY", "the U.S.A.": "US", "ＪＰ": "JP"}
    assert {name: country_code(name) for name in names} == names


def test_a_word_that_leaves_the_country_unchanged_is_accepted() -> None:
    names = {
        "People's Republic of China": "CN", "China (mainland)": "CN", "Hong Kong SAR": "HK", "Hong Kong (China)": "HK",
        "Republic of Ireland": "IE", "Ireland (Republic)": "IE", "Ireland (Éire)": "IE", "Korea (South)": "KR",
        "Republic of Korea": "KR", "Congo (Republic)": "CG", "Georgia (country)": "GE", "USA (Georgia)": "US",
        "USA (CA)": "US", "Puerto Rico (US)": "PR", "UK (London)": "GB", "UK (Northern Ireland)": "GB",
        "Jersey (Channel Islands)": "JE", "Germany (Munich)": "DE", "Denmark (Danmark) (+45)": "DK", "Vatican": "VA",
        "Taiwan (R.O.C.)": "TW", "Mexico City": "MX", "Commonwealth of Australia": "AU", "Cocos Islands": "CC",
    }  # fmt: skip
    assert {name: country_code(name) for name in names} == names


@pytest.mark.parametrize("form", ["{name}", "The {name}", "{name} (the)", "{name} ({code})", "{code} ({name})"])
def test_every_official_name_is_read(form: str) -> None:
    names = {country_name(code): code for code in CODES}
    for field in ("name", "official_name", "alpha_3"):
        names |= {getattr(country, field, country.name): country.alpha_2 for country in pycountry.countries}
    assert [name for name, code in names.items() if country_code(form.format(name=name, code=code)) != code] == []


def test_the_codes_are_those_of_iso_and_that_of_kosovo() -> None:
    assert sorted(CODES) == sorted([*(country.alpha_2 for country in pycountry.countries), "XK"])


def test_a_code_or_a_printed_name_means_the_same_without_the_shortcut() -> None:
    for code in CODES:
        for text in (code, country_name(code)):
            assert country_code(text) == country_code(f"{text} ") == code
