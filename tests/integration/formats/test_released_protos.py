"""Every gRPC method, field and enum value of a release still exists, with the same name, number and type."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.released import NEW_CODE, released_code

pytestmark = pytest.mark.not_in_ci

_RELEASES = (
    "0b82a98",
    "64cdaf7",
    "237ea23",
    "49348a29",
    "bc8dda85",
    "f6e4566a",
    "34aec63",
    "62656be",
    "3636c48",
    "a8c005e",
    "73c8774",
    "e243b95",
    "cbb886e",
)
# Release 0.4 gave this field a message with fields, which reads an empty one.
_WIDENED = {"bookstore.v1.BillEvent.not_opened 2 bookstore.v1.BillEvent.Empty False"}
# Two versions of a .proto file cannot be loaded into one process.
_DESCRIBE = """
import importlib, pathlib

def describe(messages, enums):
    for enum in enums.values():
        for value in enum.values:
            print(enum.full_name, value.name, value.number)
    for message in messages.values():
        for field in message.fields:
            named = field.message_type or field.enum_type
            print(field.full_name, field.number, named.full_name if named else field.type, field.is_repeated)
        describe(message.nested_types_by_name, message.enum_types_by_name)

for path in pathlib.Path("utils/pb").glob("*_pb2.py"):
    file = importlib.import_module(f"utils.pb.{path.stem}").DESCRIPTOR
    describe(file.message_types_by_name, file.enum_types_by_name)
    for service in file.services_by_name.values():
        for rpc in service.methods:
            types = (rpc.input_type.full_name, rpc.output_type.full_name)
            print(rpc.full_name, *types, rpc.client_streaming, rpc.server_streaming)
"""


def definitions(code: Path) -> set[str]:
    return set(subprocess.check_output([sys.executable, "-c", _DESCRIBE], cwd=code, text=True).splitlines())


@pytest.fixture(scope="module")
def current() -> set[str]:
    return definitions(NEW_CODE)


@pytest.mark.parametrize("commit", _RELEASES)
def test_the_definitions_of_a_release_are_unchanged(commit: str, current: set[str], tmp_path: Path) -> None:
    released = definitions(released_code(tmp_path, "utils", commit=commit))
    assert released
    assert sorted(released - current - _WIDENED) == []
