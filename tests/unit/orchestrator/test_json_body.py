import time

import pytest

from orchestrator.model.problems import BodyInvalid
from orchestrator.web.json_body import DEPTH_MAX, decode_object
from tests.support.orchestrator.raw_requests import NOT_A_BODY
from tests.support.speed import PATIENCE


@pytest.mark.parametrize("body", NOT_A_BODY.values(), ids=NOT_A_BODY.keys())
def test_anything_but_a_json_object_is_refused(body: bytes) -> None:
    with pytest.raises(BodyInvalid) as refused:
        decode_object(body)
    assert refused.value.status == 400


@pytest.mark.parametrize(
    "body",
    [
        b'"\\' * 131_072,
        b'{"a": "' + b"\\\\" * 131_000,
        b'{"a":"",' * 32_000,
        b'"' * 262_144,
        b"[]" * 131_072,
        b'{"a": [' + b"1," * 131_000,
    ],
    ids=["open strings", "an open string of backslashes", "keys", "quotes", "brackets", "an open array"],
)
def test_no_body_of_the_largest_size_takes_long(body: bytes) -> None:
    began = time.process_time()
    with pytest.raises(BodyInvalid):
        decode_object(body)
    assert time.process_time() - began < 0.5 * PATIENCE


def test_an_object_is_decoded_and_null_is_the_same_as_absent() -> None:
    text = '{"a": [1, -2.5, true, "é😀", "\\ud83d\\ude00"], "b": null, "c": {"d": null}, "\\u0065": "{[\\"]}"}'
    assert decode_object(text.encode()) == {"a": [1, -2.5, True, "é😀", "😀"], "c": {}, "e": '{["]}'}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"])
def test_unambiguous_encodings_are_read(encoding: str) -> None:
    assert decode_object('{"name": "Õnne 王"}'.encode(encoding)) == {"name": "Õnne 王"}


def test_nesting_up_to_the_limit_is_decoded() -> None:
    depth = DEPTH_MAX - 1
    assert decode_object(b'{"a":' + b"[" * depth + b"]" * depth + b"}")


def test_brackets_in_strings_do_not_count_as_nesting() -> None:
    assert decode_object(b'{"a": "' + b"[" * 1_000 + b'\\"' + b"{" * 1_000 + b'"}')


def test_an_error_quotes_nothing_of_the_body() -> None:
    with pytest.raises(BodyInvalid) as refused:
        decode_object(b'{"creditCard": {"number": "4111111111111111" "cvv": 1}}')
    assert "4111" not in refused.value.message
    assert refused.value.__cause__ is None
