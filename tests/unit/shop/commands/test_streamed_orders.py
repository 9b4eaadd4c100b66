"""`orders list` and `orders export` handle one page at a time, and the queue may fail between two pages."""

import os
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from bookstore.shop.extensions.order_queue.fulfilment import fulfilment_servicer
from bookstore.shop.sales import exports
from tests.support.bookstore.local_queue import LocalQueue
from utils.rpc.errors import Unavailable


@pytest.fixture
def queue(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> LocalQueue:
    monkeypatch.setattr(fulfilment_servicer, "_LISTED_MAX", 2)
    queue = LocalQueue(tmp_path)
    for _ in range(3):
        queue.order()
    return queue


def failing_second_page(queue: LocalQueue) -> Any:
    call = queue.harness.call

    async def fail(method: str, request: Any) -> Any:
        if method == "ListOrders" and request.after:
            raise Unavailable("the leader crashed")
        return await call(method, request)

    return mock.patch.object(queue.harness, "call", fail)


def test_a_list_prints_the_pages_that_arrived_and_then_fails(queue: LocalQueue) -> None:
    with failing_second_page(queue):
        printed, error = queue.run("list")
    assert error
    assert printed.splitlines() == queue.output("list").splitlines()[:3]
    queue.lose = "ListOrders"
    assert queue.run("list") == ("", error)


@pytest.mark.parametrize("name", ["orders.csv", "orders.xlsx"])
def test_an_export_that_fails_half_way_leaves_only_the_earlier_file(queue: LocalQueue, name: str) -> None:
    file = queue.folder / name
    file.write_text("earlier")
    with failing_second_page(queue), mock.patch.object(exports, "_cells", wraps=exports._cells) as rows:
        _, error = queue.run("export", file)
    assert error
    assert rows.call_count == 2
    assert list(queue.folder.iterdir()) == [file]
    assert file.read_text() == "earlier"


def test_an_export_keeps_links_permissions_and_pipes(queue: LocalQueue) -> None:
    file, link, pipe = (queue.folder / name for name in ("file", "link", "pipe"))
    file.touch(0o600)
    link.symlink_to(file)
    queue.output("export", link)
    assert file.stat().st_mode & 0o777 == 0o600
    os.mkfifo(pipe)
    with os.fdopen(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:
        queue.output("export", pipe)
        assert reader.read() == file.read_bytes() != b""
