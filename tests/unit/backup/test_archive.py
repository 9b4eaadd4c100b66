"""The backup file: what it holds, and what happens when it is damaged or its writer fails."""

import errno
import gzip
import io
import random
import tarfile
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pyrage
import pytest
from msgspec.structs import replace

from bookstore.backup import archive, keys, ownership
from bookstore.backup.series import Series
from bookstore.shop.errors import InvalidInputError, RefusedError

MANIFEST = archive.Manifest(
    created_at=datetime(2030, 3, 17, tzinfo=UTC), sample_books="on", clusters={}, journals={}, tables={}
)
PARTS = {
    ownership.ORDER_ID_KEY: b"a secret",
    "large": random.Random(1).randbytes(archive.PIECE_BYTES + 5),
    "empty": b"",
}
IDENTITY = pyrage.x25519.Identity.generate()
with_and_without_a_key = pytest.mark.parametrize("recipients", [[], [IDENTITY.to_public()]], ids=["plain", "encrypted"])


def write(path: Path, recipients: Sequence[Any] = (), manifest: archive.Manifest = MANIFEST) -> None:
    with (
        archive.replacing(path, path.with_suffix(".partial")) as file,
        archive.writing(file, manifest, recipients) as out,
    ):
        for name, data in PARTS.items():
            out.add(name, data)


def read(path: Path, identities: Sequence[Any] = (IDENTITY,)) -> dict[str, bytes]:
    with archive.reading(path, identities) as (manifest, parts):
        assert manifest == MANIFEST
        return {name: b"".join(pieces) for name, pieces in parts}


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "shop.backup"


@with_and_without_a_key
def test_an_archive_returns_its_parts_and_only_its_owner_can_read_it(path: Path, recipients: list[Any]) -> None:
    write(path, recipients)
    assert read(path) == PARTS
    assert path.stat().st_mode & 0o777 == 0o600
    assert list(path.parent.iterdir()) == [path]


def test_age_and_tar_can_open_an_archive_with_a_key_from_the_key_file(path: Path) -> None:
    key_file = path.with_name("backup.key")
    recipients = keys.parse_recipients(f"{IDENTITY.to_public()}, {keys.create_key(key_file)}")
    write(path, [*recipients, ownership.label("a shop")])
    plain = pyrage.decrypt(path.read_bytes(), keys.read_identities(key_file))
    with tarfile.open(fileobj=io.BytesIO(plain)) as tar:
        assert tar.getnames()[:4] == [
            "manifest.json/000000",
            "secrets/order_id_key/000000",
            "large/000000",
            "large/000001",
        ]
    with pytest.raises(FileExistsError):
        keys.create_key(key_file)


def test_the_label_of_a_shop_is_the_same_in_every_release(path: Path) -> None:
    write(path, [IDENTITY.to_public(), ownership.label("0123456789abcdef")])
    assert b"\n-> ssh-ed25519 UpM0yQ " in path.read_bytes()


def test_a_missing_or_wrong_key_is_named_as_the_cause(path: Path) -> None:
    write(path, [IDENTITY.to_public()])
    with pytest.raises(InvalidInputError, match="is encrypted"):
        read(path, [])
    with pytest.raises(InvalidInputError, match="another key"):
        read(path, [pyrage.x25519.Identity.generate()])
    with pytest.raises(InvalidInputError, match="no valid secret key"):
        keys.read_identities(path)
    with pytest.raises(InvalidInputError, match=r"^a public key starts with age1 and has 62 characters$"):
        keys.parse_recipients(str(IDENTITY))


@with_and_without_a_key
def test_a_truncated_or_altered_archive_is_refused(path: Path, recipients: list[Any]) -> None:
    write(path, recipients)
    whole = path.read_bytes()
    for offset in (0, 40, 400, len(whole) // 2, len(whole) - 1):
        for damaged in (whole[:offset], whole[:offset] + bytes([whole[offset] ^ 0x55]) + whole[offset + 1 :]):
            path.write_bytes(damaged)
            with pytest.raises(InvalidInputError, match="damaged"):
                read(path)


def test_a_part_that_was_changed_and_compressed_again_is_refused(path: Path) -> None:
    write(path)
    path.write_bytes(gzip.compress(gzip.decompress(path.read_bytes()).replace(b"a secret", b"a Secret"), 0))
    with pytest.raises(InvalidInputError, match="checksums do not match"):
        read(path)


def test_a_later_format_is_refused(path: Path) -> None:
    write(path, manifest=replace(MANIFEST, version=archive.VERSION + 1))
    with pytest.raises(InvalidInputError, match="has format 2: restore it with a later version"):
        read(path)


@with_and_without_a_key
@pytest.mark.parametrize("room_bytes", [0, 500_000, archive.PIECE_BYTES])
def test_a_full_disk_fails_the_backup(recipients: list[Any], room_bytes: int) -> None:
    class Disk(io.BytesIO):
        def write(self, data: Any) -> int:
            if self.tell() + len(data) > room_bytes:
                raise OSError(errno.ENOSPC, "No space left on device")
            return super().write(data)

    with pytest.raises(OSError, match="No space left"), archive.writing(Disk(), MANIFEST, recipients) as writer:
        writer.add("large", PARTS["large"])


def test_a_backup_that_fails_or_was_killed_leaves_the_previous_archive(path: Path) -> None:
    partial = path.with_suffix(".partial")
    partial.write_bytes(bytes(3 * archive.PIECE_BYTES))
    write(path)

    def fail_halfway() -> None:
        with archive.replacing(path, partial) as file:
            file.write(b"half")
            with pytest.raises(RefusedError, match="another backup is writing"):
                write(path)
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        fail_halfway()
    assert read(path) == PARTS
    assert list(path.parent.iterdir()) == [path]


def test_a_directory_is_not_replaced(tmp_path: Path) -> None:
    with pytest.raises(RefusedError, match="not a regular file"):
        write(tmp_path)


def test_only_the_oldest_dated_backups_are_removed_and_never_the_new_one(
    path: Path, tmp_path_factory: pytest.TempPathFactory
) -> None:
    shop = tmp_path_factory.mktemp("shop")
    (shop / "secrets").mkdir()
    (shop / ownership.ORDER_ID_KEY).write_bytes(PARTS[ownership.ORDER_ID_KEY])
    dated = [path.with_name(f"shop-2020031{day}T120000Z.backup") for day in range(4)]
    others = [path, path.with_name("shop-monday.backup"), path.with_name("other-20200301T120000Z.backup")]
    for file in dated + others:
        write(file)
    assert Series(path, shop).remove_old(2, newest=dated[0]) == dated[1:3]
    assert set(path.parent.iterdir()) == {dated[0], dated[3], *others}
