"""Every gRPC method of the previous release still exists, with the same fields and enum values."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.released import NEW_CODE, PREVIOUS_RELEASE, released_code

pytestmark = pytest.mark.not_in_ci

# Two versions of a .proto file cannot be loaded into one process.
_DESCRIBE = """
import importlib, pathlib

seen = set()

def describe(message):
    if message.full_name in seen:
        return
    seen.add(message.full_name)
    for field in message.fields:
        named = field.message_type or field.enum_type
        print(field.full_name, field.number, named.full_name if named else field.type, field.is_repeated)
        for value in field.enum_type.values if field.enum_type else ():
            print(field.enum_type.full_name, value.name, value.number)
        if field.message_type:
            describe(field.message_type)

for path in pathlib.Path("utils/pb").glob("*_pb2.py"):
    file = importlib.import_module(f"utils.pb.{path.stem}").DESCRIPTOR
    for service in file.services_by_name.values():
        for rpc in service.methods:
            types = (rpc.input_type.full_name, rpc.output_type.full_name)
            print(rpc.full_name, *types, rpc.client_streaming, rpc.server_streaming)
    for message in file.message_types_by_name.values():
        describe(message)
"""


def definitions(code: Path) -> set[str]:
    return set(subprocess.check_output([sys.executable, "-c", _DESCRIBE], cwd=code, text=True).splitlines())


def test_nothing_that_the_previous_release_defines_is_gone(tmp_path: Path) -> None:
    released = definitions(released_code(tmp_path, "utils", commit=PREVIOUS_RELEASE))
    assert any(".GetStatus " in line for line in released)
    assert released - definitions(NEW_CODE) == set()
