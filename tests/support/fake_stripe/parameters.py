"""Decodes a form-encoded request, and validates it against the SDK's TypedDict for the endpoint."""

import functools
import re
import sys
import types
import typing
from collections.abc import Mapping
from typing import Any, Literal, NotRequired, Union, get_args, get_origin
from urllib.parse import parse_qsl

from stripe import RequestOptions, StripeContext

Json = dict[str, Any]


class Refusal(Exception):
    """An error response. Stripe stores it under the idempotency key only if the endpoint began to execute."""

    def __init__(
        self,
        message: str,
        *,
        status: int = 400,
        is_stored: bool = False,
        kind: str = "invalid_request_error",
        **more: str,
    ) -> None:
        super().__init__(message)
        self.status, self.is_stored = status, is_stored
        self.body = {"error": {"type": kind, "message": message, **more}}


def decode(form: str, schema: type) -> Json:
    """Returns typed parameters. Raises Refusal for an unknown name, a missing one, or a wrong type or literal."""
    tree: Json = {}
    for name, value in parse_qsl(form, keep_blank_values=True):
        *parents, last = re.findall(r"^[^\[]*|(?<=\[)[^\]]*", name)
        node = tree
        for parent in parents:
            node = node.setdefault(parent, {})
            if not isinstance(node, dict):
                raise Refusal(f"Invalid object: {name}", param=name)
        node[last or str(len(node))] = value
    return _convert(tree, schema, "")


@functools.cache
def _fields(schema: type) -> dict[str, Any]:
    names = {**vars(sys.modules[schema.__module__]), "Mapping": Mapping, "StripeContext": StripeContext}
    hints = typing.get_type_hints(schema, names, names, include_extras=True)
    # The SDK sends request options as headers.
    options = RequestOptions.__annotations__ if "api_key" in hints else ()
    return {name: hint for name, hint in hints.items() if name not in options}


def _convert(value: Any, hint: Any, name: str) -> Any:
    origin, arguments = get_origin(hint), get_args(hint)
    if origin is NotRequired:
        return _convert(value, arguments[0], name)
    if origin in (Union, types.UnionType):
        return _first_match(value, arguments, name)
    if isinstance(value, str):
        return _scalar(value, hint, name)
    if origin is list and list(value) == [str(index) for index in range(len(value))]:
        return [_convert(item, arguments[0], f"{name}[{index}]") for index, item in value.items()]
    if origin is dict:
        return _metadata(value, name)
    if hasattr(hint, "__required_keys__"):
        return _object(value, _fields(hint), name)
    raise Refusal(f"Invalid {name}: unexpected object", param=name)


def _first_match(value: Any, hints: tuple[Any, ...], name: str) -> Any:
    # The SDK adds `str` to an enumeration for the sake of future values. Stripe accepts only the listed ones.
    is_enumeration = any(get_origin(hint) is Literal and get_args(hint) != ("",) for hint in hints)
    refusals = []
    for hint in hints:
        if not (is_enumeration and hint is str):
            try:
                return _convert(value, hint, name)
            except Refusal as refusal:
                refusals.append(refusal)
    raise next((refusal for refusal in refusals if "unexpected object" not in str(refusal)), refusals[0])


def _scalar(value: str, hint: Any, name: str) -> Any:
    if get_origin(hint) is Literal:
        if value in get_args(hint):
            return value
        raise Refusal(f"Invalid {name}: must be one of {', '.join(get_args(hint))}", param=name)
    if not value:
        raise Refusal(f"You passed an empty string for '{name}'.", param=name, code="parameter_invalid_empty")
    if hint is str:
        return value
    if hint is bool and value in ("true", "false"):
        return value == "true"
    if hint is int and re.fullmatch(r"-?[0-9]+", value):
        return int(value)
    raise Refusal(f"Invalid {name}: {value} is not of type {getattr(hint, '__name__', hint)}", param=name)


def _metadata(value: Json, name: str) -> Json:
    if len(value) > 50 or any(
        len(key) > 40 or not isinstance(text, str) or len(text) > 500 for key, text in value.items()
    ):
        raise Refusal("Metadata has up to 50 keys of 40 characters, with values of 500 characters.", param=name)
    return {key: text for key, text in value.items() if text}


def _object(value: Json, fields: dict[str, Any], name: str) -> Json:
    def path(key: str) -> str:
        return f"{name}[{key}]" if name else key

    for key in value:
        if key not in fields:
            raise Refusal(f"Received unknown parameter: {path(key)}", param=path(key), code="parameter_unknown")
    for key, hint in fields.items():
        if key not in value and get_origin(hint) is not NotRequired:
            raise missing(path(key))
    return {key: _convert(item, fields[key], path(key)) for key, item in value.items()}


def missing(name: str) -> Refusal:
    return Refusal(f"Missing required param: {name}.", param=name, code="parameter_missing")
