"""The settings as forms."""

import pytest
from msgspec.structs import replace

from bookstore.shop.settings_file.form import SECTIONS, fields_of, read_form, section_of
from bookstore.shop.settings_file.reading import InvalidSettingsError
from shop_rules.settings.schema import DeliveryOption, ShopSettings, Tax
from tests.unit.bookstore.example_settings import SHOP
from utils.i18n.countries import CODES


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


def test_tax_rates_are_added_and_removed() -> None:
    typed = {"tax.by_country.NL": "", "tax.new_country": "FR", "tax.new_percent": "5,5"}
    assert edited(typed).tax == Tax("0", {"BE": "6", "FR": "5.5"})


@pytest.mark.parametrize(
    ("typed", "field", "message"),
    [
        ({"email": ""}, "email", "This is missing, and a shop that takes real payments needs it."),
        ({"delivery[1].remove": "on", "delivery[3].price": "-1"}, "delivery[3].price", "This must not be negative."),
        ({"delivery[1].countries": ""}, "delivery[1].countries", "Name at least one country."),
        ({"delivery[1].countries": "Oz, Narnia"}, "delivery[1].countries",
         "“Oz” is not a country; “Narnia” is not a country."),
        ({"delivery[1].remove": "on", "delivery[2].kind": "elsewhere"}, "delivery[3].countries",
         "Option 2 is also called “Post” and also serves all other countries."),
        ({"delivery[4].remove": "on"}, "payment.onCollection",
         "Paying on collection needs a delivery option with which customers collect their books."),
        ({"logo": "logo.png"}, "logo",
         "This must be a data: URL here, because only a settings file on disk can name another file."),
        ({"tax.new_country": "FR"}, "tax.new_percent", "This has no rate."),
        ({"tax.new_percent": "7"}, "tax.new_country", "Choose the country for this rate."),
        ({"tax.new_country": "NL", "tax.new_percent": "7"}, "tax.new_country", "This country already has a rate."),
        ({"payment.prepayment.iban": ""}, "payment.prepayment.iban",
         "This is missing: customers need an IBAN or other account details."),
        ({"texts.terms": "sk_live_abc"}, "texts.terms",
         "This looks like a password or a secret key, which must not be stored in the settings."),
    ],
)  # fmt: skip
def test_a_problem_names_its_field_in_the_words_of_the_form(typed: dict[str, str], field: str, message: str) -> None:
    with pytest.raises(InvalidSettingsError) as raised:
        edited(typed)
    assert raised.value.problems == {field: message}
