"""Logos for the tests of email, slips and invoices."""

import io

from PIL import Image


def logo(width: int = 600, height: int = 100) -> bytes:
    png = io.BytesIO()
    Image.new("RGB", (width, height), "#1f5c4d").save(png, "PNG")
    return png.getvalue()
