"""Every gRPC method that the previous release calls still exists, with the same fields and enum values."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.released import NEW_CODE, PREVIOUS_RELEASE, released_code

pytestmark = pytest.mark.not_in_ci

# The previous release serves these methods, but never calls them.
_NEVER_CALLED = ("GetDatabaseStatus",)
# It sets these fields for release 1.5, and never reads them.
_UNUSED_FIELDS = (
    "CallBatch.reads_fragments",
    "ListOrdersResponse.is_filtered",
    "OutcomeBatch.reads_fragments",
    "ReadCaptureRequest.tries_other_nodes",
    "ReportBillResponse.knows_disputes",
    "raft.AppendEntriesRequest.serves_read_index",
    "raft.MessageBatch.reads_fragments",
)
# Two versions of a .proto file cannot be loaded into one process. The arguments are the methods to leave out.
_DESCRIBE = """
import importlib, pathlib, sys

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
            if rpc.name not in sys.argv[1:]:
                types = (rpc.input_type.full_name, rpc.output_type.full_name)
                print(rpc.full_name, *types, rpc.client_streaming, rpc.server_streaming)
    for message in file.message_types_by_name.values():
        describe(message)
"""


def definitions(code: Path, *left_out: str) -> set[str]:
    command = [sys.executable, "-c", _DESCRIBE, *left_out]
    return set(subprocess.check_output(command, cwd=code, text=True).splitlines())


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return released_code(tmp_path_factory.mktemp("release"), ".", ":!tests", ":!docs", commit=PREVIOUS_RELEASE)


def test_only_what_the_previous_release_does_not_use_is_gone(release: Path) -> None:
    gone = definitions(release, *_NEVER_CALLED) - definitions(NEW_CODE)
    assert {line.split()[0].removeprefix("bookstore.v1.") for line in gone} == set(_UNUSED_FIELDS)


def test_the_previous_release_calls_no_method_and_reads_no_field_that_is_gone(release: Path) -> None:
    # GetStatus is in use, and shows that the search works.
    names = ["GetStatus", *_NEVER_CALLED, *(field.rpartition(".")[2] for field in _UNUSED_FIELDS)]
    # The storefront's query of books has a property with the name of one field.
    use = re.compile(rf"(?<!query)\.({'|'.join(names)})\b")
    sources = (file for file in release.rglob("*.py") if "_pb2" not in file.name)
    assert {name for file in sources for name in use.findall(file.read_text())} == {"GetStatus"}
