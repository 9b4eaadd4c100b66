"""The leak search finds a secret in every encoding and at every offset, without false positives."""

import base64
import json
import random
from urllib.parse import quote

import msgspec
import pytest

from tests.support.secrets.marks import Mark, ShortMark, card, search, search_all
from tests.support.secrets.shopper import CVV, EXPIRY

NUMBER = "4539578763621486"
CARD = card("a card", NUMBER)
PASSWORD = Mark("a password", "s3cret/pass word+with=signs")


def forms_in(data: bytes, *marks: Mark | ShortMark) -> set[str]:
    return {found.form for found in search(data, marks, "here")}


LEAKS = {
    "plain": NUMBER.encode(),
    "in groups": b"4539 5787 6362 1486",
    "with dashes": b"4539-5787-6362-1486",
    "cut to what a receipt may not show": b"453957876362****",
    "in a URL": b"number=4539%205787%206362%201486",
    "no-break spaces": "4539\u00a05787\u00a06362\u00a01486".encode(),
    "every separator": rb"4 5.3,9_5+7-8%207\u00a06" + "\u00a0362".encode(),
    "reversed": NUMBER[:-4][::-1].encode(),
    "hex": b"\\x" + NUMBER.encode().hex().encode(),
    "upper hex": PASSWORD.value.encode().hex().upper().encode(),
    "percent": "".join(f"%{byte:02X}" for byte in NUMBER.encode()).encode(),
    "quoted": quote(PASSWORD.value, safe="").encode(),
    "JSON escapes": "".join(f"\\u{ord(digit):04X}" for digit in NUMBER).encode(),
    "JSON": json.dumps({"password": PASSWORD.value}).encode(),
    "JSON that escapes slashes": json.dumps({"password": PASSWORD.value}).replace("/", "\\/").encode(),
    "UTF-16": f"x{NUMBER}".encode("utf-16-le"),
    "big-endian": int(NUMBER[:-4]).to_bytes(8, "big"),
    "little-endian": int(NUMBER[:-4]).to_bytes(8, "little"),
    "msgpack": msgspec.msgpack.encode({"number": NUMBER}),
    "Python": repr({"number": NUMBER}).encode(),
}


@pytest.mark.parametrize("leak", LEAKS.values(), ids=LEAKS)
@pytest.mark.parametrize("before", [b"", b"\xff\x00", b'{"a": 1}' * 1_000])
def test_a_mark_is_found_in_every_form(leak: bytes, before: bytes) -> None:
    assert forms_in(before + leak + b"\x00 and more", CARD, PASSWORD)


@pytest.mark.parametrize("leak", LEAKS.values(), ids=LEAKS)
def test_the_prefilter_hides_no_secret_in_a_write_ahead_log(leak: bytes) -> None:
    """A segment of the log has binary records, and then zeros. Every pattern that matches must be reported."""
    records, zeros = random.Random(1).randbytes(8_192), bytes(8_192)
    for segment in (leak + records + zeros, records + leak + zeros, records + zeros + leak):
        matching = {
            name for mark in (CARD, PASSWORD) for name, form in mark.forms.items() if form.pattern.search(segment)
        }
        assert forms_in(segment, CARD, PASSWORD) == matching != set()


def test_each_place_with_a_leak_is_named_also_if_its_data_is_a_copy() -> None:
    places = [("first", LEAKS["plain"]), ("clean", b"4539"), ("copy", LEAKS["plain"]), ("last", LEAKS["quoted"])]
    assert {found.where for found in search_all(places, [CARD, PASSWORD])} == {"first", "copy", "last"}


@pytest.mark.parametrize("encode", [base64.b64encode, base64.urlsafe_b64encode, base64.encodebytes])
@pytest.mark.parametrize("before", range(7))
@pytest.mark.parametrize("after", range(4))
@pytest.mark.parametrize("mark", [CARD, PASSWORD], ids=["card", "password"])
def test_base64_is_found_at_every_alignment(encode: object, before: int, after: int, mark: Mark) -> None:
    assert callable(encode)
    assert forms_in(encode(b"\xfb" * before + mark.value.encode() + b"\xff" * after), mark)


@pytest.mark.parametrize(
    "leak",
    [
        b'{"cvv": "0979"}',
        b"cvv=0979&x",
        b"the code 0979 is wrong",
        msgspec.msgpack.encode({"cvv": "0979"}),
        b"\x1a\x040979",
        base64.b64encode(b'{"cvv":"0979"}'),
        base64.b64encode(b' {"cvv":"0979"}'),
        base64.b64encode(b'  {"cvv":"0979"}'),
        *(base64.b64encode(bytes(before) + b"\x1a\x040979\x22\x01") for before in range(3)),
        *(base64.b64encode(bytes(before) + msgspec.msgpack.encode({"cvv": "0979", "n": 1})) for before in range(3)),
    ],
)
def test_a_security_code_is_found_where_it_stands_alone(leak: bytes) -> None:
    assert forms_in(b"\x00" + leak, CVV)


def test_a_security_code_is_not_seen_in_other_numbers() -> None:
    assert not forms_in(b'port 10979, 09792, 12.0979, a0979f "09791"', CVV)


@pytest.mark.parametrize(
    "leak", [b'"11/97"', rb'"11\/97"', b"date=11/97", msgspec.msgpack.encode(["11/97"]), b"\x12\x0511/97"]
)
def test_an_expiry_date_is_found(leak: bytes) -> None:
    assert forms_in(leak, EXPIRY)


def test_data_that_may_be_stored_is_not_reported() -> None:
    kept = b'{"brand": "visa", "last_four": "1486", "amount": 4539, "password": "***"}'
    assert not forms_in(kept, CARD, PASSWORD, CVV, EXPIRY)


def test_no_timestamp_is_mistaken_for_a_security_code() -> None:
    times = (f"{hour:02}{minute:02}{second:02}" for hour in range(24) for minute in range(60) for second in range(60))
    # These timestamps have the format that certificates use. The test checks them as plain text and in base64.
    text = "".join(f"261223{time}Z0\n" for time in times).encode()
    assert not forms_in(text, CVV)
    assert not forms_in(b"\n".join(base64.b64encode(bytes(before) + text) for before in range(3)), CVV)


def test_the_remains_of_an_order_id_in_a_reused_sqlite_page_are_no_security_code() -> None:
    stored = msgspec.msgpack.encode({"order_id": "09799be46a32a302b9c8042f10435a2d"})
    assert not forms_in(stored[:-28] + b"\x82\x07", CVV)
    assert forms_in(b"the code 0979\x82\x07", CVV)
