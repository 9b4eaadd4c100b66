"""Reading and writing the settings file."""

import pytest
from msgspec.structs import replace

from bookstore.shop.errors import InvalidInputError
from bookstore.shop.settings import export_settings
from bookstore.shop.settings_file.logo import to_data_url
from bookstore.shop.settings_file.reading import InvalidSettingsError
from tests.support.formats.samples import SHOP_SETTINGS_BY_VERSION
from tests.support.wording import Containing
from tests.unit.shop.example_settings import EXAMPLE, EXAMPLE_FILE, SAMPLE, read
from utils.domain.delivery import DeliveryOption
from utils.domain.order import UnpaidLimits
from utils.settings.schema import (
    Notice,
    OnCollection,
    Pause,
    Prepayment,
    Publisher,
    ShopSettings,
    Stripe,
    Tax,
    Texts,
    settings_in,
)


def refusal(content: str | bytes) -> str:
    with pytest.raises(InvalidInputError) as raised:
        read(content)
    return str(raised.value)


def test_the_example_describes_a_live_shop_to_which_stripe_can_be_added() -> None:
    settings = read(EXAMPLE + "[payment.stripe]")
    assert settings.payment_methods == ("stripe", "prepayment", "onCollection")
    assert (settings.stripe, settings.tax) == (Stripe(35), Tax("0", {"NL": "9", "BE": "6"}))
    assert settings.address == "14 Mill Lane\nLudlow SY8 1AA\nUnited Kingdom"
    assert settings.delivery[::2] == (
        DeliveryOption("Post", ("GB",), 320, 60, 3500, time="2–4 working days"),
        DeliveryOption("Post", (), 1400, 400),
    )


@pytest.mark.parametrize(("encoding", "line_end"), [("utf-8-sig", "\r\n"), ("utf-16", "\r\n"), ("utf-16-le", "\r")])
def test_a_file_is_read_as_editors_save_it(encoding: str, line_end: str) -> None:
    assert read(EXAMPLE.replace("\n", line_end).encode(encoding)) == read(EXAMPLE)


@pytest.mark.parametrize(
    ("usual", "typed"),
    [
        ('"3.20"', "3.2"), ('"3.20"', '"3,20"'), ('"35.00"', "35"), ('"GBP"', '" gbp"'), ('["GB"]', '"gb"'),
        ('NL = "9"', "nl = 9.0"), ('"6"', '"6 %"'), ("en-GB", "en_gb"), ("Europe/London", "europe/london"),
        ("GB33 BUKB 2020 1555 5555 55", "gb33bukb20201555555555"), ("days = 10", 'days = "10"'),
        ("https://heron-quill.example", "HTTPS://Heron-Quill.example/"), ("#1f5c4d", "1F5C4D"),
    ],
)  # fmt: skip
def test_values_are_read_as_people_type_them(usual: str, typed: str) -> None:
    assert usual in EXAMPLE
    assert read(EXAMPLE.replace(usual, typed)) == read(EXAMPLE)


MISTAKES = [
    ('"GBP"', '"£"', "currency: “£” is not a current ISO 4217 code"),
    ('"GBP"', '"XAU"', "currency: XAU is not a currency in which customers can pay"),
    ('"GBP"', '"JPY"', "delivery[1].price: “3.20” cannot be used: write an amount in JPY like 1250"),
    ('"GBP"', "GBP", "line 10, column 12). Hint: put text in quotation marks"),
    ('"GBP"', "“GBP”", "use straight quotation marks"),
    ("Europe/London", "London", "time_zone: “London” is not an IANA time zone: did you mean Europe/London?"),
    ("#1f5c4d", "#1f5c4", "accent: “#1f5c4” is not a colour such as #1f5c4d"),
    ("#1f5c4d", "red; } body { display: none", "is not a colour"),
    ('"#1f5c4d"', "#1f5c4d", "Hint: put text in quotation marks"),
    ("# logo", "logo", "logo: must be a data: URL here"),
    ('# logo = "logo.png"', "logo = 1", "logo: must be text"),
    ('# logo = "logo.png"', 'logo = "data:image/png;base64,iVBOR…"', "logo: the embedded image is damaged"),
    ('# featured = [', "featured = [" + '"Emma", ' * 11, "featured: has 13 books, and the limit is 12"),
    ('# featured = [', "featured = [true, ", "featured: must be text"),
    ("2–4 working days", "x" * 61, "delivery[1].time: has 61 characters, and the limit is 60"),
    ("en-GB", "xx", "locale: “xx” is not a known language tag"),
    ("5555 55", "5555 56", "payment.prepayment.iban: the checksum"),
    ("iban =", "bic =", "payment.prepayment.iban: is missing"),
    ("days = 10", 'bic = "12"', "payment.prepayment.bic: “12” is not a BIC"),
    ('["GB"]', '["UK"]', "delivery[1].countries: “UK” is not a two-letter ISO 3166 country code: write GB"),
    ('["GB"]', "[]", "delivery[1].countries: must be either country codes"),
    ('countries = ["GB"]', "", "delivery[1].countries: is missing"),
    ('["GB"]', '["IE"]', "delivery[2].countries: delivery[1] is also called “Post” and also serves IE"),
    ('["GB"]', '["*"]', "delivery[3].countries: delivery[1] is also called “Post” and also serves *"),
    ("Collect in Ludlow", "post", "delivery[4].name: delivery[1] is also called “Post”"),
    ("collect = true", 'countries = ["GB"]', "payment.onCollection: needs a [[delivery]] option"),
    ("collect = true", 'collect = "no"', "delivery[4].collect: must be true or false"),
    ('"3.20"', "3.205", "delivery[1].price: “3.205” cannot be used"),
    ('"3.20"', "-3", "delivery[1].price: must not be negative"),
    ('"3.20"', "true", "delivery[1].price: must be a number"),
    ('"9"', '"101"', "tax.by_country.NL: “101” is not a percentage"),
    ("BE = ", "nl = ", "tax.by_country.nl: is a second rate for NL"),
    ("BE = ", "* = ", "Hint: put the asterisk in quotation marks"),
    ('BE = "6"', '"*" = "none"', "tax.by_country.*: “none” is not a percentage"),
    ("[tax]", '[tax]\nhome_country = "*"', "tax.home_country: “*” is not a two-letter ISO 3166 country code"),
    ("https://", "", "url: “heron-quill.example” is not a web address"),
    ("orders@", "orders@my_", "email: “orders@my_heron-quill.example” is not one plain email address"),
    ("orders@", "Shop <orders@", "email: “Shop <orders@heron-quill.example” is not one plain email address"),
    ('"Heron & Quill"', '"Heron\\nQuill"', "name: must be one line"),
    ("14 Mill", "\\u001b[2J", "address: has the control character U+001B"),
    ("time_zone", "timezone", "timezone: unknown key: did you mean time_zone?"),
    ("[tax]", '[tax]\nlocale = "de"', "The shop's own keys go above the first [table]"),
    ("payment.onCollection", "payment.on_collection", "did you mean onCollection?"),
    ("# [payment.stripe]", "[payment.stripe]\nminutes = 30", "minutes: “30” is not a whole number from 35"),
    ("# [payment.stripe]", "[payment.stripe]\nminutes = 2000", "minutes: “2000” is not a whole number from 35 to"),
    ("# [payment.stripe]", "[payment]\nstripe = false", "payment.stripe: must be a table"),
    ("# [payment.stripe]", "[limits]\nin_total = 0", "limits.in_total: “0” is not a whole number"),
    ("+44 1632 960123", "none", "phone: “none” is not a telephone number"),
    ('quill.example"\ncurrency', 'quill.example:0"\ncurrency', "url: the port must be from 1 to 65535"),
    ('quill.example"\ncurrency', 'quill.example:99999"\ncurrency', "url: Port out of range"),
    ('"Heron & Quill"', "5", "name: must be text in quotation marks"),
    ("Heron & Quill", "x" * 101, "name: has 101 characters, and the limit is 100"),
    ('["GB"]', '["GB", "GB", "Oz"]', "code, such as GB or DE; GB is listed twice"),
    ("collect = true", 'collect = true\ncountries = ["GB"]', "delivery[4].countries: cannot limit a collection option"),
    ("account_holder =", "# ", "payment.prepayment.account_holder: is missing"),
    ("5555 55", "5555 5!", "is not an IBAN: use `account`"),
    ('free_from = "35.00"', "flat_from = 35", "delivery[1].flat_price: is missing: a flat price and the total"),
    ('"35.00"', "35\nflat_from = 35\nflat_price = 1", "delivery[1].flat_from: must be below the total"),
    (EXAMPLE, f'[notice]\nimage = "{to_data_url(SAMPLE.notice.image)}"', "notice.text: is missing: a notice needs"),
    (EXAMPLE, '[[publishers]]\nname = "Insel"', "publishers[1].address: is missing"),
    (EXAMPLE, '[[publishers]]\ncontact = "javascript:x.y"', "contact: “javascript:x.y” is neither an email address"),
    (EXAMPLE, 'publishers = [{name = "Insel"}, {name = "INSEL"}]', "publishers[2].name: “INSEL” is listed twice"),
    (EXAMPLE, "[delivery]", "delivery: each entry must start with the line [[delivery]]"),
    (EXAMPLE, "delivery = []", "delivery: must have from 1 to 500 options"),
]  # fmt: skip


@pytest.mark.parametrize(("right", "wrong", "message"), MISTAKES, ids=[message for _, _, message in MISTAKES])
def test_a_wrong_value_is_refused_with_its_key_and_the_cause(right: str, wrong: str, message: str) -> None:
    assert message in refusal(EXAMPLE.replace(right, wrong))


@pytest.mark.parametrize(("typed", "stored"), [("#C0f", "#cc00ff"), ("Navy", "#000080")])
def test_a_colour_is_stored_with_six_digits(typed: str, stored: str) -> None:
    assert read(f'accent = "{typed}"').accent == stored


def test_a_problem_has_a_code_and_the_details_of_its_message() -> None:
    with pytest.raises(InvalidSettingsError) as raised:
        read('phone = "none"\n[limits]\nin_total = 0')
    assert {key: (cause.code, cause.details) for key, cause in raised.value.problems.items()} == {
        "phone": ("phone", {"value": "“none”"}),
        "limits.in_total": ("whole_number", {"value": "“0”", "minimum": 1, "maximum": 1_000_000}),
    }


def test_a_live_shop_is_told_everything_that_it_lacks() -> None:
    keys = [line.split(":")[0].strip() for line in refusal("[payment.stripe]").splitlines()[1:]]
    assert keys == ["name", "address", "email", "url", "delivery", "texts.terms"]


def test_a_rate_for_the_rest_of_the_world_takes_a_missing_home_country_from_the_address() -> None:
    exporting = EXAMPLE.replace("BE = ", '"*" = ')
    assert read(exporting).tax == Tax("0", {"NL": "9", "*": "6"}, home_country="GB")
    assert read(exporting.replace("[tax]", '[tax]\nhome_country = "ie"')).tax.home_country == "IE"


@pytest.mark.parametrize("address", ["", "14 Mill Lane\nLudlow", "Fresno\nCA"])
def test_a_rate_for_the_rest_of_the_world_is_refused_if_the_home_country_is_unknown(address: str) -> None:
    message = refusal(f'address = """{address}"""\n[tax]\npercent = 20\nby_country = {{ FR = 20, "*" = 0 }}')
    assert "tax.home_country: is missing: without your own country's code" in message


def test_only_a_euro_shop_inherits_the_default_delivery_prices() -> None:
    assert read('name = "Mine"').delivery == ShopSettings().delivery
    assert refusal('currency = "USD"') == Containing("delivery: is missing", "euros")


@pytest.mark.parametrize(
    "line",
    [
        '[payment.stripe]\nsecret_key = "hunter2"',
        'phone = "sk_live_hunter2"',
        'url = "smtps://me:hunter2@mail.example"',
    ],
)
def test_a_secret_is_refused_and_not_repeated(line: str) -> None:
    message = refusal(line)
    assert "secrets do not belong in this file" in message
    assert "hunter2" not in message


def test_unusable_files_are_refused() -> None:
    assert refusal("# nothing") == "the file has no settings"
    assert "line 2 is not valid UTF-8" in refusal('\nname = "Bücher"'.encode("cp1252"))
    assert "exceeds the limit of 4 MB" in refusal(b"#" * 5_000_000)
    assert "texts.terms: has 100,001 characters" in refusal(f"texts.terms = '{'x' * 100_001}'")
    emoji = "".join(f"texts.{key} = '{'📚' * 90_000}'\n" for key in ("terms", "returns", "privacy"))
    assert "the limit is 980,000" in refusal(emoji)


def test_an_export_can_be_imported_again() -> None:
    awkward = replace(read(EXAMPLE), stripe=Stripe(), texts=Texts('"A"\n\n\t""" \\n \\\n本 """"', "'''", "\\"))
    # The samples are stored settings, which lack some of what a file must have.
    bank = Prepayment("Bücher am Fluss", "CH93 0076 2011 6238 5295 7", "POFICHBEXXX", "Konto 1", 10)
    complete = replace(SHOP_SETTINGS_BY_VERSION[2], prepayment=bank)
    branded = replace(SAMPLE, prepayment=bank, delivery=(*SAMPLE.delivery, *complete.delivery[1:]))
    yen = ShopSettings(currency="JPY", delivery=(DeliveryOption("郵便", ("JP",), 500, 0, 0),))
    for settings in (ShopSettings(), complete, branded, awkward, yen):
        assert read(export_settings(settings)) == settings


def test_the_table_has_a_row_for_every_field_and_the_guide_names_it() -> None:
    structs = {
        "": ShopSettings, "texts": Texts, "tax": Tax, "delivery": DeliveryOption, "limits": UnpaidLimits,
        "payment.stripe": Stripe, "payment.prepayment": Prepayment, "payment.onCollection": OnCollection,
        "pause": Pause, "notice": Notice, "publishers": Publisher,
    }  # fmt: skip
    tables = {
        "texts", "tax", "by_country", "delivery", "stripe", "prepayment", "on_collection", "unpaid_limits", "pause",
        "notice", "publishers",
    }  # fmt: skip
    set_by_the_shop = {"stays_live", "is_catching_up"}
    guide = (EXAMPLE_FILE.parent / "shop/settings.md").read_text()
    for table, struct in structs.items():
        fields = {name.removesuffix("_cents") for name in struct.__struct_fields__}
        assert settings_in(table).keys() == fields - tables - set_by_the_shop
        assert [key for key in settings_in(table) if f"`{key}`" not in guide] == []
