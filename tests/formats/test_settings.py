"""The stored format of the shop's settings."""

import json

import pytest
from msgspec.structs import replace

from tests.formats.samples import SHOP_SETTINGS as SAMPLE
from tests.formats.written import GOLDEN
from utils.domain.settings import ShopSettings, Texts
from utils.settings.stored import HEADER_KEY, VERSION, decode, encode
from utils.storage.formats import FormatTooNewError


@pytest.mark.parametrize("version", range(1, VERSION + 1))
def test_settings_of_every_version_are_read(version: int) -> None:
    assert decode(json.loads((GOLDEN / f"shop_settings-{version}.json").read_bytes())) == SAMPLE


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
