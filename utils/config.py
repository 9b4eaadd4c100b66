"""Reads the settings of a process from the environment into a frozen dataclass.

    @dataclass(frozen=True)
    class Config:
        node_id: str = variable("NODE_ID")
        port: int = variable("PORT", default=50051, minimum=1, maximum=65535)
        secret: str = variable("ORDER_ID_KEY", secret=True)

    config = from_environment(Config)

Instead of a variable you can set `<NAME>_FILE` to the path of a file with its value, as for Docker's secrets.
`<NAME>_FILE` does not work for variables that the launcher or a library, such as the OpenTelemetry SDK, reads directly.
"""

import dataclasses
import os
import socket
import types
from collections.abc import Mapping
from pathlib import Path
from typing import Any, TypeVar, get_args, get_type_hints

_T = TypeVar("_T")


class ConfigError(Exception):
    """A variable is missing or invalid. The message names the variable and its valid values."""


def variable(
    name: str,
    *,
    default: Any = dataclasses.MISSING,
    minimum: float | None = None,
    maximum: float | None = None,
    choices: tuple[str, ...] | None = None,
    secret: bool = False,
    alias: str | None = None,
    file_may_be_missing: bool = False,
) -> Any:
    """Makes a dataclass field that is read from the environment variable `name`, or from `alias` if `name` is not set.

    The field's type must be str, int, float, bool ("true", "false", "1" or "0"), tuple[str, ...] (comma-separated) or
    dict[str, str]. A dict maps node names to addresses, and is written as a comma-separated list of `name=host:port`.
    If the host name equals the node name, `name:port` is enough.

    Values are matched against `choices` case-insensitively. A `secret` field is left out of the repr. With
    `file_may_be_missing`, a `<NAME>_FILE` that names no readable file counts as unset.
    """
    metadata = {"variable": name, "minimum": minimum, "maximum": maximum, "choices": choices, "secret": secret}
    metadata |= {"alias": alias, "file_may_be_missing": file_may_be_missing}
    return dataclasses.field(default=default, repr=not secret, metadata=metadata)


def from_environment(config_type: type[_T], environment: Mapping[str, str] | None = None) -> _T:
    """Reads `environment`, or `os.environ` by default. Raises ConfigError if a variable is missing or invalid."""
    environment = os.environ if environment is None else environment
    hints = get_type_hints(config_type)
    values: dict[str, Any] = {}
    for field in dataclasses.fields(config_type):  # type: ignore[arg-type]
        name = field.metadata["variable"]
        text = _text(name, environment, file_may_be_missing=field.metadata.get("file_may_be_missing", False))
        alias = field.metadata["alias"]
        if text is None and alias is not None:
            name = alias
            text = _text(alias, environment)
        # An empty variable counts as unset, unless the field is free text.
        is_text = hints[field.name] is str and not field.metadata["choices"] and name != "BIND_HOST"
        if text is None or (text == "" and not is_text):
            if field.default is dataclasses.MISSING:
                raise ConfigError(f"{name} is not set")
            continue
        hint = hints[field.name]
        if isinstance(hint, types.UnionType):  # The field is optional, such as `float | None`.
            hint = get_args(hint)[0]
        values[field.name] = _parse(name, text, hint, field.metadata)
    return config_type(**values)


def _text(name: str, environment: Mapping[str, str], *, file_may_be_missing: bool = False) -> str | None:
    if (path := environment.get(f"{name}_FILE")) is not None:
        try:
            return Path(path).read_text().strip()
        except OSError as error:
            if not file_may_be_missing:
                raise ConfigError(f"{name}_FILE: {path} cannot be read: {error.strerror}") from error
    return environment.get(name)


def _parse(name: str, text: str, hint: Any, limits: Mapping[str, Any]) -> Any:
    shown = "its value" if limits["secret"] else repr(text)
    if name == "BIND_HOST":
        return _bind_host(text)
    if hint is str:
        choices = {choice.lower(): choice for choice in limits["choices"] or ()}
        if choices and text.lower() not in choices:
            raise ConfigError(f"{name} must be one of {', '.join(choices.values())}, not {shown}")
        return choices[text.lower()] if choices else text
    if hint is bool:
        if text.lower() not in ("true", "false", "1", "0"):
            raise ConfigError(f"{name} must be true or false, not {shown}")
        return text.lower() in ("true", "1")
    if hint == tuple[str, ...]:
        return tuple(part.strip() for part in text.split(",") if part.strip())
    if hint == dict[str, str]:
        nodes = [_node(name, part.strip()) for part in text.split(",") if part.strip()]
        if len(dict(nodes)) < len(nodes):
            raise ConfigError(f"{name} names a node twice: {shown}")
        return dict(nodes)
    return _number(name, text, hint, limits, shown)


def _number(name: str, text: str, hint: type[int | float], limits: Mapping[str, Any], shown: str) -> float:
    """An error quotes `shown` instead of `text`, which may be a secret."""
    try:
        number = hint(text)
    except ValueError:
        expected = "a whole number" if hint is int else "a number"
        raise ConfigError(f"{name} must be {expected}, not {shown}") from None
    lowest = limits["minimum"]
    highest = limits["maximum"]
    # NaN fails both comparisons.
    is_high_enough = lowest is None or number >= lowest
    is_low_enough = highest is None or number <= highest
    if not (is_high_enough and is_low_enough):
        raise ConfigError(f"{name} must be from {lowest} to {highest}, not {shown}")
    return number


def _node(name: str, text: str) -> tuple[str, str]:
    """Parses `name=host:port` or `name:port` into a node's name and address."""
    node, separator, address = text.partition("=")
    if not separator:
        node = text.rpartition(":")[0]
        address = text
        # The host also serves as the node name here, so it cannot contain dots or be an IPv6 address.
        if "." in node or ":" in node:
            raise ConfigError(f"{name} must say the name of the node at {text}: <name>={text}")
    if not node or not address:
        raise ConfigError(f"{name} must be a comma-separated list of name=host:port, not {text!r}")
    return node, address


def _bind_host(text: str) -> str:
    """Resolves BIND_HOST to an IP address, which is the only form that all our servers accept."""
    host = text.strip().removeprefix("[").removesuffix("]")
    try:
        # Prefer IPv4 if the name has both an IPv4 and an IPv6 address.
        found = sorted(socket.getaddrinfo(host, None, type=socket.SOCK_STREAM), key=lambda entry: entry[0])
    except (OSError, UnicodeError) as error:
        raise ConfigError(f"BIND_HOST must be an address or a name of this machine, not {text!r}: {error}") from None
    return str(found[0][4][0])
