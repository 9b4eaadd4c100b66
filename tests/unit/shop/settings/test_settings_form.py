"""The settings as forms."""

import io

import pytest
from msgspec.structs import replace

from bookstore.shop.settings_file.form import SECTIONS, fields_of, read_form, section_of
from bookstore.shop.settings_file.reading import InvalidSettingsError, read_file
from bookstore.shop.settings_file.writing import differences, export_settings
from tests.support.wording import Containing
from tests.unit.shop.example_settings import SHOP
from utils.domain.delivery import DeliveryOption
from utils.i18n.countries import CODES
from utils.settings.charges import options_serving
from utils.settings.country import home_country
from utils.settings.schema import ShopSettings, Tax


def edited(typed: dict[str, str]) -> ShopSettings:
    section = section_of(next(iter(typed)))
    return read_form(SHOP, section, fields_of(SHOP, section) | typed)


@pytest.mark.parametrize("section", SECTIONS)
@pytest.mark.parametrize("settings", [SHOP, ShopSettings()], ids=["live", "new"])
def test_an_untouched_form_changes_nothing(settings: ShopSettings, section: str) -> None:
    assert read_form(settings, section, fields_of(settings, section)) == settings


def test_the_forms_cover_every_setting() -> None:
    settings = ShopSettings()
    for section in SECTIONS:
        settings = read_form(settings, section, fields_of(SHOP, section))
    assert settings == SHOP


def test_every_country_is_read_back_from_the_name_that_is_shown() -> None:
    settings = replace(ShopSettings(), delivery=(DeliveryOption("Post", CODES),))
    assert read_form(settings, "delivery", fields_of(settings, "delivery")) == settings


def test_delivery_options_are_added_and_removed() -> None:
    new = {"name": "Courier", "kind": "countries", "countries": "UK, Deutschland; FR ES", "price": "9,50"}
    typed = {f"delivery[5].{key}": value for key, value in new.items()}
    settings = edited(typed | {"delivery[2].remove": "on", "delivery[6].name": " ", "delivery[6].kind": "countries"})
    courier = DeliveryOption("Courier", ("GB", "DE", "FR", "ES"), 950)
    assert settings.delivery == (SHOP.delivery[0], *SHOP.delivery[2:], courier)


def with_option(settings: ShopSettings, name: str, countries: str = "") -> ShopSettings:
    """Adds an option in the form. Without `countries`, it is for all other countries."""
    row = {"name": name, "kind": "countries" if countries else "others", "countries": countries}
    typed = {f"delivery[9].{key}": value for key, value in row.items()}
    return read_form(settings, "delivery", fields_of(settings, "delivery") | typed)


def offered(settings: ShopSettings) -> list[str]:
    """Returns the options for Britain, Australia, Japan, and a customer who has not named a country."""
    return [" ".join(each.name for each in options_serving(settings.delivery, code)) for code in ("GB", "AU", "JP", "")]


def test_all_other_countries_are_those_that_no_option_names_as_the_options_change() -> None:
    settings = with_option(ShopSettings(delivery=()), "Rest")
    assert (offered(settings), home_country(settings)) == (["Rest"] * 4, None)
    settings = with_option(with_option(with_option(settings, "Inland", "GB"), "Air", "AU"), "Fast")
    assert (offered(settings), home_country(settings)) == (["Inland", "Air", "Rest Fast", "Rest Fast"], "GB")
    settings = read_form(settings, "delivery", fields_of(settings, "delivery") | {"delivery[3].remove": "on"})
    assert offered(settings) == ["Inland", "Rest Fast", "Rest Fast", "Rest Fast"]
    assert settings.format_version == 1


def test_the_owner_never_sees_the_list_of_all_other_countries() -> None:
    before = ShopSettings(delivery=(DeliveryOption("Inland", ("GB",)),))
    after = with_option(before, "Rest")
    assert [change.after for change in differences(before, after)] == ["Rest to all other countries, €0.00"]
    assert b'countries = ["others"]' in export_settings(after)
    assert read_file(io.BytesIO(export_settings(after))) == after


def test_tax_rates_are_added_and_removed() -> None:
    typed = {"tax.by_country.NL": "", "tax.new_country": "FR", "tax.new_percent": "5,5"}
    assert edited(typed).tax == Tax("0", {"BE": "6", "FR": "5.5"})


@pytest.mark.parametrize(
    ("typed", "field", "message"),
    [
        ({"email": ""}, "email", "This is missing"),
        ({"delivery[1].remove": "on", "delivery[3].price": "-1"}, "delivery[3].price", "negative"),
        ({"delivery[1].countries": ""}, "delivery[1].countries", "at least one country"),
        ({"delivery[1].countries": "Oz, Narnia"}, "delivery[1].countries",
         "“Oz” is not a country; “Narnia” is not a country."),
        ({"delivery[1].remove": "on", "delivery[2].kind": "elsewhere"}, "delivery[3].countries",
         "Option 2 is also called “Post” and is also worldwide."),
        ({"delivery[2].kind": "others", "delivery[3].kind": "others"}, "delivery[3].countries",
         "Option 2 is also called “Post” and also serves all other countries."),
        ({"delivery[1].remove": "on", "delivery[2].countries": " ".join(CODES), "delivery[3].kind": "others"},
         "delivery[3].countries", "every country"),
        ({"delivery[4].remove": "on"}, "payment.onCollection", "needs a delivery option"),
        ({"logo": "logo.png"}, "logo", "data: URL"),
        ({"tax.new_country": "FR"}, "tax.new_percent", "no rate"),
        ({"tax.new_percent": "7"}, "tax.new_country", "Choose the country"),
        ({"tax.new_country": "NL", "tax.new_percent": "7"}, "tax.new_country", "already has a rate"),
        ({"payment.prepayment.iban": ""}, "payment.prepayment.iban", "IBAN or other account details"),
        ({"texts.terms": "sk_live_abc"}, "texts.terms", "secret key"),
    ],
)  # fmt: skip
def test_a_problem_names_its_field_in_the_words_of_the_form(typed: dict[str, str], field: str, message: str) -> None:
    with pytest.raises(InvalidSettingsError) as raised:
        edited(typed)
    assert raised.value.problems == {field: Containing(message)}
