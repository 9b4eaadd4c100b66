"""A restore that is killed at any step can be run again."""

import contextlib
import os
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from bookstore.backup.target import Target
from bookstore.shop.errors import RefusedError
from utils.cluster.engines import UNFINISHED_RESTORE
from utils.cluster.topology import NODE_PREFIXES

# The content of each file by its relative path. A directory has None.
Image = dict[Path, bytes | None]


@pytest.fixture(autouse=True)
def _without_postgres_and_syncs() -> Iterator[None]:
    def initdb(directory: Path) -> contextlib.nullcontext[str]:
        (directory / "postgres.partial").mkdir(exist_ok=True)
        return contextlib.nullcontext("")

    with mock.patch("bookstore.backup.target._local_postgres", initdb), mock.patch("utils.runtime.portability.sync"):
        yield


def logs_of(target: Target) -> list[Path]:
    return [target.directory / node / "raft" for cluster in NODE_PREFIXES for node in target.nodes(cluster)]


def restore(target: Target, backup_id: str = "monday", *, fails: bool = False) -> None:
    if target.finish_interrupted(backup_id):
        return
    with target.claimed("on", backup_id):
        (target.directory / "secrets").mkdir(exist_ok=True)
        (target.directory / "secrets/order_id_key").write_text("key")
        for log in logs_of(target):
            log.write_text(backup_id)
        if fails:
            raise OSError("the disk is full")


def images_during(target: Target, work: Callable[[], None]) -> list[Image]:
    """Returns what a kill would leave before each creation, renaming or removal of a file."""
    images: list[Image] = []

    def before(call: Callable[..., Any]) -> Callable[..., Any]:
        def observed(*arguments: Any, **keywords: Any) -> Any:
            paths = target.directory.rglob("*")
            image = {it.relative_to(target.directory): it.read_bytes() if it.is_file() else None for it in paths}
            if image not in images:
                images.append(image)
            return call(*arguments, **keywords)

        return observed

    calls = {name: before(getattr(os, name)) for name in ("open", "mkdir", "rename", "unlink", "rmdir")}
    with mock.patch.multiple(os, **calls), contextlib.suppress(OSError):
        work()
    return images


def copy_of(target: Target, image: Image, directory: Path) -> Target:
    directory.mkdir()
    for path, content in sorted(image.items()):
        if content is None:
            (directory / path).mkdir()
        else:
            (directory / path).write_bytes(content)
    return replace(target, directory=directory)


@pytest.mark.parametrize("fails", [False, True], ids=["while it works", "while it cleans up"])
@pytest.mark.parametrize("database_url", ["", "host=postgres"], ids=["local", "volumes"])
def test_a_killed_restore_can_be_repeated(tmp_path: Path, database_url: str, fails: bool) -> None:
    target = Target(tmp_path / "shop", 1, database_url, "on")
    target.directory.mkdir()
    images = images_during(target, lambda: restore(target, fails=fails))
    if not fails:
        assert not any(path.name == UNFINISHED_RESTORE for path in images.pop()), "the last image is the whole shop"
    assert len(images) > 10
    for number, image in enumerate(images):
        killed = copy_of(target, image, tmp_path / str(number))
        restore(killed)
        assert [log.read_text() for log in logs_of(killed)] == ["monday"] * 3
        assert not list(killed.directory.rglob(UNFINISHED_RESTORE))


def test_volumes_stay_marked_once_postgresql_may_have_the_rows(tmp_path: Path) -> None:
    target = Target(tmp_path, 1, "host=postgres", "on")
    for error in (KeyboardInterrupt, OSError):
        with pytest.raises(error), target.claimed("on"):
            raise error
        assert target.is_unfinished()


def test_nodes_that_may_have_started_are_never_overwritten(tmp_path: Path) -> None:
    target = Target(tmp_path, 1)
    restore(target)
    started, waiting, _ = logs_of(target)
    started.write_text("new orders")
    marker = waiting.with_name(UNFINISHED_RESTORE)
    # An empty marker is from a restore that had not written all its data.
    for content in ("", "sunday"):
        marker.write_text(content)
        with pytest.raises(RefusedError, match="never overwrites"):
            restore(target)
    restore(target, "sunday")
    assert (started.read_text(), marker.exists()) == ("new orders", False)
