"""Decodes an uploaded image, and converts it to the WebP file that the shop serves as a cover."""

import contextlib
import io
import struct
from typing import IO, Final

from PIL import Image, ImageCms, ImageMath, ImageOps, UnidentifiedImageError

from bookstore.shop.errors import InvalidInputError

FILE_BYTES_MAX: Final = 30_000_000
# This limit allows photos from a 50-megapixel camera, and caps a decoded image at about 200 MB.
PIXELS_MAX: Final = 52_000_000
# At these dimensions, even an image of random noise compresses to less than COVER_BYTES_MAX.
SIZE_MAX: Final = (600, 900)
_QUALITY: Final = 82
# Pillow's other decoders are never tried. Some of them are rarely tested, and the EPS decoder runs Ghostscript.
_FORMATS: Final = ("JPEG", "PNG", "WEBP", "GIF", "TIFF", "BMP", "AVIF")
_HEIC_BRANDS: Final = (b"heic", b"heix", b"hevc", b"heim", b"heis", b"mif1", b"msf1")
_TOO_MANY_PIXELS: Final = f"the image has more than {PIXELS_MAX // 1_000_000} megapixels: scale it down"


def encode_cover(file: IO[bytes]) -> bytes:
    """Returns the image upright, opaque, in sRGB, without metadata and within SIZE_MAX. Raises InvalidInputError."""
    output = io.BytesIO()
    on_background(decode_image(read_image_file(file), SIZE_MAX), "white").save(output, "WEBP", quality=_QUALITY)
    return output.getvalue()


def decode_image(data: bytes, size_max: tuple[int, int]) -> Image.Image:
    """Returns the image as RGBA, upright, in sRGB, without metadata and within `size_max`. Raises InvalidInputError."""
    try:
        with Image.open(io.BytesIO(data), formats=_FORMATS) as image:
            # Pillow has read only the header so far.
            if image.width * image.height > PIXELS_MAX:
                raise InvalidInputError(_TOO_MANY_PIXELS)
            return _normalised(image, size_max)
    except InvalidInputError:
        raise
    except (Image.DecompressionBombError, Image.DecompressionBombWarning):
        raise InvalidInputError(_TOO_MANY_PIXELS) from None
    except UnidentifiedImageError:
        raise InvalidInputError(_why_unidentified(data)) from None
    except Exception as error:
        # Pillow's decoders report damaged data with many unrelated exception types.
        raise InvalidInputError(f"the image is damaged or incomplete ({error})") from error


def scaled_down(image: Image.Image, size_max: tuple[float, float]) -> Image.Image:
    """Returns the image within `size_max`. Pillow's `thumbnail` would round the short side of a thin strip to 0."""
    scale = min(1, size_max[0] / image.width, size_max[1] / image.height)
    width, height = (max(1, round(side * scale)) for side in image.size)
    return image.resize((width, height), Image.Resampling.LANCZOS, reducing_gap=2.0)


def on_background(image: Image.Image, colour: str) -> Image.Image:
    """Returns an RGBA image as RGB."""
    opaque = Image.new("RGB", image.size, colour)
    opaque.paste(image, mask=image)
    return opaque


def read_image_file(file: IO[bytes]) -> bytes:
    """Raises InvalidInputError if the file exceeds FILE_BYTES_MAX."""
    data = bytearray()
    # A network stream may return fewer bytes than were requested.
    while chunk := file.read(FILE_BYTES_MAX + 1 - len(data)):
        data += chunk
        if len(data) > FILE_BYTES_MAX:
            raise InvalidInputError(f"the file is larger than {FILE_BYTES_MAX // 1_000_000} MB: scale the image down")
    return bytes(data)


def _why_unidentified(data: bytes) -> str:
    if not data:
        return "the file is empty"
    if data[4:8] == b"ftyp" and data[8:12] in _HEIC_BRANDS:
        return (
            "HEIC images are not supported: export the photo as JPEG, "
            "or choose Settings > Camera > Formats > Most Compatible on an iPhone"
        )
    return "the file is damaged, or is not a JPEG, PNG, WebP, GIF, TIFF, BMP or AVIF image"


def _normalised(image: Image.Image, size_max: tuple[int, int]) -> Image.Image:
    # A JPEG decodes several times faster at a reduced scale. A square target size works for either orientation.
    image.draft(None, (max(size_max), max(size_max)))
    image.load()
    # Phones and editors often write malformed metadata. Ignore such errors, because the image itself is intact.
    with contextlib.suppress(SyntaxError, TypeError, ValueError, struct.error):
        ImageOps.exif_transpose(image, in_place=True)
    profile = image.info.get("icc_profile")
    image = _in_8_bits(image)
    image = scaled_down(image, size_max)
    alpha = image.getchannel("A") if image.mode in ("LA", "RGBA") else None
    colours = _in_srgb(image if alpha is None else image.convert(image.mode.removesuffix("A")), profile)
    # Copying the pixels to a new image drops all metadata, such as the place where a photo was taken.
    plain = Image.new("RGB", image.size)
    plain.paste(colours)
    plain.putalpha(255 if alpha is None else alpha)
    return plain


def _in_8_bits(image: Image.Image) -> Image.Image:
    """Returns the image in the mode L, LA, RGB, RGBA or CMYK, all of which Pillow can scale smoothly."""
    if image.mode in ("I", "F"):
        raise InvalidInputError("images with signed or 32-bit samples are not supported: save the image as JPEG")
    if image.mode.startswith("I;16"):
        return _grey_in_8_bits(image)
    if image.mode == "CMYK":
        return image
    mode = "L" if image.mode in ("1", "L", "LA") else "RGB"
    mode += "A" if image.has_transparency_data else ""
    return image if image.mode == mode else image.convert(mode)


def _grey_in_8_bits(image: Image.Image) -> Image.Image:
    # Pillow's own conversion clips 16-bit values at 255, which turns nearly every pixel white.
    wide = image.convert("I")
    grey = wide.point(lambda value: value / 257).convert("L")
    if (transparent := image.info.get("transparency")) is not None:
        opaque = ImageMath.lambda_eval(lambda images: (images["wide"] != transparent) * 255, wide=wide)
        grey.putalpha(opaque.convert("L"))
    return grey


def _in_srgb(image: Image.Image, profile: bytes | None) -> Image.Image:
    if profile:
        # Like a browser, ignore a profile that is damaged or does not fit the image's mode.
        with contextlib.suppress(ImageCms.PyCMSError, OSError):
            source = ImageCms.ImageCmsProfile(io.BytesIO(profile))
            image = ImageCms.profileToProfile(image, source, ImageCms.createProfile("sRGB"), outputMode="RGB") or image
    return image.convert("RGB")
