"""A struct's tag is stored data, so it must not follow the name of its class."""

import typing
from collections.abc import Iterator

import msgspec

from payment import payment_machine
from tests.support.formats.written import COMMANDS, MACHINES


def structs_in(kind: object, seen: set[type]) -> Iterator[type[msgspec.Struct]]:
    if isinstance(kind, type) and issubclass(kind, msgspec.Struct) and kind not in seen:
        seen.add(kind)
        yield kind
        for field in msgspec.structs.fields(kind):
            yield from structs_in(field.type, seen)
    for part in (typing.get_origin(kind), *typing.get_args(kind)):
        if part is not None:
            yield from structs_in(part, seen)


def implicitly_tagged(kind: object) -> set[str]:
    """An implicit tag shows in a subclass, whose tag is then its own name."""
    return {
        struct.__name__
        for struct in structs_in(kind, set())
        if msgspec.defstruct("Renamed", [], bases=(struct,)).__struct_config__.tag == "Renamed"
    }


def test_every_stored_struct_has_an_explicit_tag() -> None:
    formats = [stored for stored, _ in (*COMMANDS.values(), *MACHINES.values())]
    for stored in (*formats, payment_machine.COMMAND, payment_machine.SNAPSHOT):
        assert not implicitly_tagged(stored._decoder.type), 'write tag="Name" instead of tag=True'


def test_an_implicit_tag_is_found_at_any_depth() -> None:
    implicit = msgspec.defstruct("Implicit", [], tag=True)
    explicit = msgspec.defstruct("Explicit", [("parts", dict[str, tuple[implicit | None, ...]])], tag="Explicit")
    assert implicitly_tagged(list[explicit]) == {"Implicit"}
