"""Every gRPC method that the previous release calls still exists, with the same fields and enum values."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.released import NEW_CODE, PREVIOUS_RELEASE, released_code

pytestmark = pytest.mark.not_in_ci

# The previous release serves these methods, but never calls them.
_NEVER_CALLED = (
    "MarkSent", "TakeBackSent", "MarkReady", "SetNote", "CorrectDelivery", "ErasePersonalData", "SendMailAgain",
    "CloseWithdrawals", "RequestRefund", "ChangeBill", "AddBooking", "WithdrawOrder", "SendLink", "AddWithdrawal",
    "GetFormat",
)  # fmt: skip
# It never sets these fields, or ignores them when it receives them.
_UNUSED_FIELDS = {
    "Notification": ("events",),
    "ListOrdersRequest": (
        "to_be_sent", "is_sent", "needs_attention", "needs_review", "has_waiting_mail", "to_be_packed", "is_ready",
        "has_open_withdrawal",
    ),
    # Without this field, it assumes that the sender's timeouts are the usual ones.
    "raft.Message": ("stretch",),
    "raft.MessageBatch": ("direct_port", "direct_version"),
}  # fmt: skip
# It sets these, but they only raised a queue's format, which the floor level now does.
_UNUSED_FIELDS |= {"ChangeOrderRequest": ("knows_timelines",), "GetActiveLevelRequest": ("written_level",)}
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
        if message.name.removesuffix("Request").removesuffix("Response") not in sys.argv[1:]:
            describe(message)
"""


def definitions(code: Path, *left_out: str) -> set[str]:
    command = [sys.executable, "-c", _DESCRIBE, *left_out]
    return set(subprocess.check_output(command, cwd=code, text=True).splitlines())


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return released_code(tmp_path_factory.mktemp("release"), ".", ":!tests", ":!docs", commit=PREVIOUS_RELEASE)


def test_only_what_the_previous_release_does_not_use_is_gone(release: Path) -> None:
    # Only the request of AddBooking has a Booking.
    gone = definitions(release, *_NEVER_CALLED, "Booking") - definitions(NEW_CODE)
    unused = [f"bookstore.v1.{message}.{field}" for message, fields in _UNUSED_FIELDS.items() for field in fields]
    assert sorted(line.split()[0] for line in gone) == sorted(unused)


def test_the_previous_release_builds_no_request_for_a_method_that_is_gone(release: Path) -> None:
    request = re.compile(rf"\b({'|'.join(_NEVER_CALLED)}|ChangeOrder)Request\(")
    called = {method for file in release.rglob("*.py") for method in request.findall(file.read_text())}
    assert called == {"ChangeOrder"}
