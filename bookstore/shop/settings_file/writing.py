"""Writes settings as a file that can be imported again, and compares settings in the file's terms."""

import zlib
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any

import msgspec
import tomlkit

from bookstore.shop import owner_money
from bookstore.shop.settings_file.logo import to_data_url
from utils.domain.delivery import DeliveryOption
from utils.domain.money import format_cents
from utils.settings.other_countries import OTHERS, options_for_others
from utils.settings.schema import EVERYWHERE, ShopSettings, png_size, settings_in


class Difference(msgspec.Struct, frozen=True):
    """`key` is written as in the file. `before` or `after` is empty if that side has no value."""

    key: str
    before: str
    after: str


def export_settings(settings: ShopSettings) -> bytes:
    """Empty values are written too, so that the file shows which keys exist."""
    return tomlkit.dumps(_with_long_texts(as_document(settings))).encode()


def differences(before: ShopSettings, after: ShopSettings) -> list[Difference]:
    old, new = _flat(before), _flat(after)
    pairs = (Difference(key, old.get(key, ""), new.get(key, "")) for key in new | old)
    return [each for each in pairs if each.before != each.after]


def as_document(settings: ShopSettings) -> dict[str, Any]:
    methods = {"stripe": settings.stripe, "prepayment": settings.prepayment, "onCollection": settings.on_collection}
    payment = {name: details for name, details in methods.items() if details is not None}
    document = {
        **{key: getattr(settings, key) for key in settings_in("")},
        "logo": to_data_url(settings.logo),
        "featured": list(settings.featured),
        "texts": settings.texts,
        "notice": msgspec.structs.asdict(settings.notice) | {"image": to_data_url(settings.notice.image)},
        "tax": settings.tax,
        "delivery": [_option(option, settings.currency) for option in _abbreviated(settings)],
        **({"payment": payment} if payment else {}),
        "limits": settings.unpaid_limits,
        "pause": settings.pause,
        **({"publishers": list(settings.publishers)} if settings.publishers else {}),
    }
    return dict(msgspec.to_builtins(document))


def _abbreviated(settings: ShopSettings) -> Iterator[DeliveryOption]:
    """Yields the delivery options, with OTHERS in place of the list of all other countries."""
    for_others = options_for_others(settings.delivery)
    for option in settings.delivery:
        yield msgspec.structs.replace(option, countries=(OTHERS,)) if option in for_others else option


def _option(option: DeliveryOption, currency: str) -> dict[str, object]:
    amounts = {
        "price": option.price_cents,
        "each_further_book": option.each_further_book_cents or None,
        "free_from": option.free_from_cents,
        "flat_from": option.flat_from_cents,
        "flat_price": None if option.flat_from_cents is None else option.flat_price_cents,
    }
    return {
        "name": option.name,
        **({"collect": True} if option.collect else {"countries": list(option.countries or [EVERYWHERE])}),
        **{key: format_cents(cents, currency) for key, cents in amounts.items() if cents is not None},
        **({"time": option.time} if option.time else {}),
    }


def _with_long_texts(value: object) -> Any:
    """Marks texts of several lines, so that they are written in triple quotes."""
    if isinstance(value, dict):
        return {key: _with_long_texts(each) for key, each in value.items()}
    return tomlkit.string(value, multiline=True) if isinstance(value, str) and "\n" in value else value


def _flat(settings: ShopSettings) -> dict[str, str]:
    options = {
        f"delivery[{number}]": _described(option, settings.currency)
        for number, option in enumerate(_abbreviated(settings), 1)
    }
    publishers = {f"publishers[{each.name}]": f"{each.address}\n{each.contact}" for each in settings.publishers}
    images = {"logo": _described_image(settings.logo), "notice.image": _described_image(settings.notice.image)}
    return dict(leaves(as_document(settings) | {"delivery": {}, "publishers": {}})) | images | options | publishers


def _described_image(png: bytes) -> str:
    width, height = png_size(png)
    # The checksum tells two images of the same size apart.
    return f"an image of {width} × {height} pixels ({zlib.crc32(png):08x})" if png else ""


def leaves(table: Mapping[str, object], prefix: str = "") -> Iterator[tuple[str, str]]:
    """Yields each value of nested tables with its dotted key. A list has one item in each line."""
    for key, value in table.items():
        if isinstance(value, dict):
            yield from leaves(value, f"{prefix}{key}.")
        else:
            yield prefix + key, "\n".join(value) if isinstance(value, list) else str(value)


def _described(option: DeliveryOption, currency: str) -> str:
    countries = "all other countries" if option.countries == (OTHERS,) else " ".join(option.countries)
    place = "in the shop" if option.collect else f"to {countries}" if countries else "worldwide"
    amount = partial(owner_money.amount, currency=currency)
    parts = [f"{option.name} {place}", amount(option.price_cents)]
    if option.each_further_book_cents:
        parts.append(f"{amount(option.each_further_book_cents)} for each further book")
    if option.flat_from_cents is not None:
        parts.append(f"{amount(option.flat_price_cents)} from {amount(option.flat_from_cents)}")
    if option.free_from_cents is not None:
        parts.append(f"free from {amount(option.free_from_cents)}")
    return ", ".join(filter(None, [*parts, option.time]))
