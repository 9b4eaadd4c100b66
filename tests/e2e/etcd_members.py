"""Runs the members of an etcd cluster for a bookstore."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from bookstore.testing.shop_client import runtime
from tests.support.etcd import EtcdMembers


@contextmanager
def running_members(directory: Path) -> Iterator[EtcdMembers]:
    members = EtcdMembers(directory)
    runtime().run(members.start_all())
    try:
        yield members
    finally:
        runtime().run(members.close())
