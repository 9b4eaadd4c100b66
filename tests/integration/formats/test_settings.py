"""The stored format of the shop's settings."""

import json

import pytest
from msgspec.structs import replace

from tests.support.formats.samples import SHOP_SETTINGS as SAMPLE, SHOP_SETTINGS_BY_VERSION
from tests.support.formats.written import GOLDEN
from utils.domain.delivery import DeliveryOption
from utils.settings.schema import Notice, Pause, ShopSettings, Tax, Texts
from utils.settings.stored import HEADER_KEY, VERSION, decode, encode
from utils.storage.formats import FormatTooNewError


@pytest.mark.parametrize("version", range(1, VERSION + 1))
def test_settings_of_every_version_are_read(version: int) -> None:
    sample = SHOP_SETTINGS_BY_VERSION[version]
    assert decode(json.loads((GOLDEN / f"shop_settings-{version}.json").read_bytes())) == sample


@pytest.mark.parametrize(
    ("version", "settings"),
    [
        *SHOP_SETTINGS_BY_VERSION.items(),
        (2, ShopSettings(tax=Tax(number="GB123"))),
        (2, ShopSettings(tax=Tax(home_country="GB"))),
        (2, ShopSettings(tax=Tax(by_country={"*": "0"}))),
        (2, ShopSettings(pause=Pause(active=True))),
        (3, ShopSettings(logo=SHOP_SETTINGS_BY_VERSION[3].logo)),
        (3, ShopSettings(accent="#1f5c4d")),
        (3, ShopSettings(welcome="Hello")),
        (3, ShopSettings(opening_hours="Always")),
        (3, ShopSettings(featured=("1",))),
        (3, ShopSettings(texts=Texts(about="Us"))),
        (3, ShopSettings(texts=Texts(legal_notice="Us"))),
        (3, ShopSettings(delivery=(DeliveryOption("Post", time="2 days"),))),
        (4, ShopSettings(delivery=(DeliveryOption("Post", flat_from_cents=0),))),
        (4, ShopSettings(notice=Notice("Guarantee", "Two years."))),
        (4, ShopSettings(publishers=SHOP_SETTINGS_BY_VERSION[4].publishers)),
    ],
)
def test_settings_are_written_in_the_oldest_version_that_holds_them(version: int, settings: ShopSettings) -> None:
    assert json.loads(encode(settings)[HEADER_KEY])["version"] == version


def test_a_shop_without_settings_has_the_defaults() -> None:
    assert decode({}) == ShopSettings()


def test_a_later_version_is_refused() -> None:
    with pytest.raises(FormatTooNewError, match=f"settings of format {VERSION + 1} cannot be read"):
        decode({HEADER_KEY: f'{{"version":{VERSION + 1}}}'})


def test_long_texts_are_split_and_their_leftover_parts_are_ignored() -> None:
    long = replace(SAMPLE, texts=Texts("本" * 100_000, "語" * 100_000, "店" * 100_000))
    entries = encode(long)
    assert max(map(len, entries.values())) <= 16_384
    assert decode(entries) == long
    assert decode(entries | encode(SAMPLE)) == SAMPLE


def test_parts_of_different_imports_are_refused() -> None:
    entries = encode(replace(SAMPLE, currency="EUR")) | {HEADER_KEY: encode(SAMPLE)[HEADER_KEY]}
    with pytest.raises(ValueError, match="checksum"):
        decode(entries)
