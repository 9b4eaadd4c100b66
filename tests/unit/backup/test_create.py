"""Which file a backup writes, and when it gives up."""

from collections.abc import Iterator
from pathlib import Path
from unittest import mock

import pytest

from bookstore.backup import create
from bookstore.shop import health
from bookstore.shop.errors import RefusedError
from utils.pb.archive_pb2 import CheckArchiveResponse
from utils.rpc.errors import FailedPrecondition

SOURCE = create.Source(Path(), {"order_queue": []}, "", "on")


@pytest.fixture
def status() -> Iterator[CheckArchiveResponse]:
    response = CheckArchiveResponse()
    with mock.patch.object(health, "check_archive", return_value=response), mock.patch.object(health, "record_backup"):
        yield response


@pytest.mark.parametrize(("missing", "contents"), [(0, [b"new"]), (900, [b"new", b"old"])])
def test_no_file_is_replaced_while_postgresql_lacks_orders(
    status: CheckArchiveResponse, tmp_path: Path, missing: int, contents: list[bytes]
) -> None:
    status.missing = missing
    (path := tmp_path / "shop.backup").write_bytes(b"old")
    with mock.patch.object(create, "_write", side_effect=lambda _, file, __: file.write(b"new")):
        assert create.back_up(SOURCE, path).path.read_bytes() == b"new"
    assert sorted(file.read_bytes() for file in tmp_path.iterdir()) == contents


@pytest.mark.usefixtures("status")
def test_a_service_that_refuses_is_not_asked_again(tmp_path: Path) -> None:
    refusing = mock.patch.object(create, "_write", side_effect=FailedPrecondition("it is being rebuilt"))
    with refusing as write, pytest.raises(RefusedError, match="it is being rebuilt"):
        create.back_up(SOURCE, tmp_path / "shop.backup")
    assert (write.call_count, list(tmp_path.iterdir())) == (1, [])
