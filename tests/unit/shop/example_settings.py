"""Settings and a logo, and functions that read and store them."""

import io
from pathlib import Path
from typing import Any

from msgspec.structs import replace
from PIL import Image

from bookstore.shop.connection import Shop
from bookstore.shop.settings import apply_settings, preview_settings, read_file
from tests.support.formats.samples import SHOP_SETTINGS_BY_VERSION
from utils.settings.schema import SETTINGS_VERSION, ShopSettings

GREEN, CLEAR = (31, 92, 77, 255), (0, 0, 0, 0)
WORDMARK = Image.new("RGBA", (1200, 300), GREEN)
SAMPLE = SHOP_SETTINGS_BY_VERSION[SETTINGS_VERSION]
EXAMPLE_FILE = Path(__file__).parents[3] / "docs" / "shop.example.toml"
EXAMPLE = EXAMPLE_FILE.read_text(encoding="utf-8")


def file_of(image: Image.Image, kind: str = "PNG", **options: Any) -> io.BytesIO:
    file = io.BytesIO()
    (image.convert("RGB") if kind == "JPEG" else image).save(file, kind, **options)
    file.seek(0)
    return file


def read(content: str | bytes) -> ShopSettings:
    return read_file(io.BytesIO(content.encode() if isinstance(content, str) else content))


def store(shop: Shop, settings: ShopSettings) -> int:
    return apply_settings(shop, preview_settings(shop, settings), keep_prices=True)


SHOP = replace(
    read(EXAMPLE + "[payment.stripe]\nminutes = 60\n[limits]\nin_total = 70"),
    logo=SAMPLE.logo,
    notice=SAMPLE.notice,
    publishers=SAMPLE.publishers,
)
