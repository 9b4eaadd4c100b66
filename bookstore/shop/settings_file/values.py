"""Parses single values of a settings file. Each function raises ValueError with a Problem."""

import difflib
import re
import unicodedata
import zoneinfo
from collections import Counter
from contextlib import suppress
from decimal import Decimal
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

import pycountry
from babel import Locale, UnknownLocaleError
from PIL import ImageColor
from stdnum import bic as bic_numbers, iban as iban_numbers
from stdnum.exceptions import InvalidChecksum, ValidationError

from bookstore.shop.errors import InvalidInputError
from bookstore.shop.settings_file import logo
from bookstore.shop.settings_file.problems import problem, problem_of
from utils.domain import spelling
from utils.domain.mailbox import mailbox
from utils.domain.order import TITLE_LENGTH_MAX
from utils.i18n.countries import country_code
from utils.settings.other_countries import OTHERS
from utils.settings.schema import EVERYWHERE
from utils.text.money_text import parse_amount

# ISO 4217 also has codes for funds, precious metals, units of account and tests.
NOT_SPENDABLE: Final = frozenset({
    "BOV", "CHE", "CHW", "CLF", "COU", "MXV", "USN", "UYI", "UYW", "XAD", "XAG", "XAU", "XBA", "XBB", "XBC", "XBD",
    "XDR", "XPD", "XPT", "XSU", "XTS", "XUA", "XXX",
})  # fmt: skip
_HOST: Final = r"[^\W_]([\w-]*[^\W_])?(\.[^\W_]([\w-]*[^\W_])?)"
_EMAIL: Final = re.compile(rf"[A-Za-z0-9_%+'&=-]+(\.[A-Za-z0-9_%+'&=-]+)*@{_HOST}+")
_URL: Final = re.compile(rf"(?i:https?)://({_HOST}*|\[[0-9a-fA-F:]+\])(:[0-9]+)?(/[\w.~%/-]*)?")
# This is the subset of language tags that both Babel and the browser's Intl accept.
_LANGUAGE_TAG: Final = re.compile(r"[a-z]{2,3}(-[a-z]{4})?(-([a-z]{2}|[0-9]{3}))?")
_QUOTED_LENGTH_MAX: Final = 60


def quoted(text: str) -> str:
    """Quotes a value for a message, without any character that a terminal could interpret."""
    shown = "".join(each if each.isprintable() else ascii(each)[1:-1] for each in text[:_QUOTED_LENGTH_MAX])
    return f"“{shown}{'…' * (len(text) > _QUOTED_LENGTH_MAX)}”"


def line(value: object, length_max: int = 100) -> str:
    return spelling.line(_text(value, length_max, controls=""))


def lines(value: object, length_max: int = 500) -> str:
    return _text(value, length_max, controls="\n\t")


def email(value: object) -> str:
    address = spelling.code(line(value, 254))
    if not (_EMAIL.fullmatch(address) and mailbox(address)):
        raise ValueError(problem("email", value=quoted(address)))
    return address


def phone(value: object) -> str:
    number = line(value, 50)
    if not any(map(str.isdigit, number)):
        raise ValueError(problem("phone", value=quoted(number)))
    return number


def url(value: object) -> str:
    address = line(value, 200)
    if not _URL.fullmatch(address):
        raise ValueError(problem("url", value=quoted(address)))
    parts = urlsplit(address)
    if parts.port == 0:
        raise ValueError(problem("port"))
    return f"{parts.scheme}://{parts.netloc.lower()}{parts.path.rstrip('/')}"


def contact(value: object) -> str:
    """Takes an email address, or a web address, which may lack its scheme."""
    written = spelling.code(line(value, 254))
    if _EMAIL.fullmatch(address := written.removeprefix("mailto:")):
        return address
    address = written if "://" in written else f"https://{written}"
    if not re.fullmatch(rf"(?i:https?)://{_HOST}+(:[0-9]+)?([/?#][^\s<>\"]*)?", address):
        raise ValueError(problem("contact", value=quoted(written)))
    return address


def currency(value: object) -> str:
    code = spelling.code(line(value)).upper()
    if code in NOT_SPENDABLE:
        raise ValueError(problem("not_spendable", value=code))
    if pycountry.currencies.get(alpha_3=code) is None:
        raise ValueError(problem("currency", value=quoted(code)))
    return code


def locale(value: object) -> str:
    tag = spelling.code(line(value)).replace("_", "-")
    if _LANGUAGE_TAG.fullmatch(tag.lower()):
        with suppress(UnknownLocaleError, ValueError):
            return str(Locale.parse(tag, sep="-")).replace("_", "-")
    raise ValueError(problem("locale", value=quoted(tag)))


def time_zones() -> set[str]:
    # "localtime" is a link to this machine's zone, and "Factory" is a placeholder.
    return zoneinfo.available_timezones() - {"localtime", "Factory"}


def time_zone(value: object) -> str:
    written = line(value)
    key = written.lower().replace(" ", "_")
    zones = {name.lower(): name for name in time_zones()}
    if key in zones:
        return zones[key]
    similar = sorted(name for name in zones if name.endswith(f"/{key}")) or difflib.get_close_matches(key, zones, 1)
    hint = f": did you mean {zones[similar[0]]}?" if similar else ", such as Europe/London"
    raise ValueError(problem("time_zone", value=quoted(written), hint=hint))


def country(value: object) -> str:
    written = spelling.code(line(value))
    code = country_code(written)
    if code != written.upper():
        hint = f": write {code}" if code else ", such as GB or DE"
        raise ValueError(problem("country", value=quoted(written), hint=hint))
    return written.upper()


def countries(value: object) -> tuple[str, ...]:
    """Returns no codes for a worldwide option. OTHERS is returned as it is, because it depends on the other options."""
    listed = value if isinstance(value, list) else [value]
    if listed == [EVERYWHERE]:
        return ()
    if listed == [OTHERS]:
        return (OTHERS,)
    if not listed or EVERYWHERE in listed or OTHERS in listed:
        raise ValueError(problem("countries"))
    codes, problems = [], []
    for each in listed:
        try:
            codes.append(country(each))
        except ValueError as error:
            problems.append(problem_of(error))
    problems += [problem("country_twice", country=code) for code, count in Counter(codes).items() if count > 1]
    if problems:
        raise ValueError(problem("several", problems=problems) if problems[1:] else problems[0])
    return tuple(codes)


def amount(value: object, currency_code: str) -> int:
    written = _number(value)
    if written.startswith("-"):
        raise ValueError(problem("negative"))
    try:
        return parse_amount(written, currency_code)
    except ValueError as error:
        raise ValueError(problem("amount", value=quoted(written), cause=error)) from None


def percent(value: object) -> str:
    written = _number(value)
    number = written.removesuffix("%").strip().replace(",", ".")
    if not re.fullmatch(r"[0-9]{1,3}(\.[0-9]{1,4})?", number) or Decimal(number) > 100:
        raise ValueError(problem("percent", value=quoted(written)))
    return f"{Decimal(number).normalize():f}"


def whole_number(value: object, minimum: int, maximum: int) -> int:
    written = _number(value)
    if not re.fullmatch(r"[0-9]{1,9}", written) or not minimum <= int(written) <= maximum:
        raise ValueError(problem("whole_number", value=quoted(written), minimum=minimum, maximum=maximum))
    return int(written)


def boolean(value: object) -> bool:
    if isinstance(value, bool):
        return value
    raise ValueError(problem("not_boolean"))


def iban(value: object) -> str:
    """Returns the IBAN in groups of four characters."""
    written = spelling.code(line(value)).upper().removeprefix("IBAN").lstrip(": ")
    try:
        return str(iban_numbers.format(iban_numbers.validate(written)))
    except InvalidChecksum:
        raise ValueError(problem("iban_checksum", value=quoted(written))) from None
    except ValidationError:
        raise ValueError(problem("iban", value=quoted(written))) from None


def bic(value: object) -> str:
    written = spelling.code(line(value))
    try:
        return str(bic_numbers.validate(written))
    except ValidationError:
        raise ValueError(problem("bic", value=quoted(written))) from None


def colour(value: object) -> str:
    """Takes three or six hexadecimal digits, or a name from CSS, and returns a text such as "#1f5c4d"."""
    written = spelling.code(line(value)).lower()
    if digits := re.fullmatch(r"#?((?:[0-9a-f]{3}){1,2})", written):
        written = f"#{digits[1]}"
    elif written not in ImageColor.colormap:
        raise ValueError(problem("colour", value=quoted(written)))
    return f"#{bytes(ImageColor.getrgb(written)).hex()}"


def image(value: object, directory: Path | None, kind: logo.ImageKind = logo.LOGO) -> bytes:
    """Takes a data URL, or a path relative to `directory`. Without a directory, as in a form, no file is read."""
    try:
        if isinstance(value, str) and value.lstrip().startswith("data:"):
            return logo.from_data_url(value, kind)
        name = _text(value, 1000, controls="")
        if directory is None:
            raise ValueError(problem("not_embedded"))
        with (directory / name).open("rb") as file:
            return kind.encode(file)
    except OSError as error:
        raise ValueError(problem("unreadable_file", value=quoted(str(value)), cause=error.strerror)) from None
    except InvalidInputError as error:
        raise ValueError(problem("invalid", cause=error)) from None


def graphic(value: object, directory: Path | None) -> bytes:
    return image(value, directory, logo.GRAPHIC)


def books(value: object, count_max: int) -> tuple[str, ...]:
    """Takes a list of names, or a text with one name in each line. An ISBN may be written as a number."""
    listed = value.splitlines() if isinstance(value, str) else value if isinstance(value, list) else [value]
    texts = (line(str(each) if type(each) is int else each, TITLE_LENGTH_MAX) for each in listed)
    if len(names := tuple(filter(None, texts))) > count_max:
        raise ValueError(problem("too_many_books", count=len(names), maximum=count_max))
    return names


def _text(value: object, length_max: int, *, controls: str) -> str:
    """`controls` holds the control characters that are allowed."""
    if isinstance(value, str):
        text = value.replace("\r\n", "\n").strip()
        if len(text) > length_max:
            raise ValueError(problem("too_long", length=len(text), maximum=length_max))
        for character in sorted(set(text).difference(controls)):
            if unicodedata.category(character) in ("Cc", "Zl", "Zp"):
                code = "several_lines" if character == "\n" else "control_character"
                raise ValueError(problem(code, number=ord(character)))
        return text
    raise ValueError(problem("not_text"))


def _number(value: object) -> str:
    """Returns a TOML number as text, so that it is read like a number in quotation marks."""
    if isinstance(value, str):
        return spelling.code(line(value))
    if isinstance(value, (int, Decimal)) and not isinstance(value, bool):
        return str(value)
    raise ValueError(problem("not_number"))
