"""Sets and clears the covers of books. Storing an image needs a Shop with `database_nodes` and `suggestions_node`.

An image is always stored before a book refers to it, so every operation can safely be repeated after an error.
"""

import os
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import IO, Final

import msgspec

from bookstore.connection import TIMEOUT_S
from bookstore.shop.books import candidates, catalogue
from bookstore.shop.books.cover_files import CoverFile, FileProblem, codes_of, list_files, match_files
from bookstore.shop.books.cover_images import encode_cover
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, RefusedError
from bookstore.shop.shop_book import BookChange, ShopBook
from utils.catalogue.covers import digest_of
from utils.pb.covers_pb2 import GetCoverRequest, PutCoverRequest
from utils.rpc.errors import PermissionDenied, Unimplemented

# Working in batches limits memory use, and an interrupted command loses only the current batch.
_BATCH_FILES: Final = 50
# Pillow releases the GIL while it works. Each thread may need several hundred megabytes for a large image.
_THREADS_MAX: Final = 4
OnProgress = Callable[[int, int], None]


class CoverChange(msgspec.Struct, frozen=True):
    """A change of cover. `name` is the image's file name, and `book` is the book before the change."""

    name: str
    book: ShopBook


class FolderReport(msgspec.Struct, frozen=True):
    """`unchanged` counts the books that already have their image. `problems` explains each skipped file."""

    changes: Sequence[CoverChange]
    unchanged: int
    problems: Sequence[FileProblem]


def set_cover(shop: Shop, name: str, file: IO[bytes]) -> BookChange:
    """Sets a book's cover. `name` is as in `catalogue.get_book`. Raises InvalidInputError if the image is unusable."""
    image = encode_cover(file)
    book = catalogue.get_book(shop, name)
    _store(shop, image)
    return _change(shop, book, digest_of(image))


def clear_cover(shop: Shop, name: str) -> BookChange:
    """Restores the book's generated cover. The uploaded image is not deleted. For `name`, see `catalogue.get_book`."""
    return _change(shop, catalogue.get_book(shop, name), "")


def read_cover(shop: Shop, digest: str) -> bytes:
    """Returns the WebP image that a book's `details.cover` refers to. Raises NotFoundError."""
    image: bytes = shop.run(shop.covers.GetCover, GetCoverRequest(digest=digest), timeout=TIMEOUT_S).image
    return image


def preview_folder(shop: Shop, folder: Path, on_progress: OnProgress = lambda _done, _total: None) -> FolderReport:
    """Returns what `apply_folder` would do, without writing anything. The Shop needs only `database_nodes`."""
    return _process_folder(shop, folder, on_progress, writes=False)


def apply_folder(shop: Shop, folder: Path, on_progress: OnProgress = lambda _done, _total: None) -> FolderReport:
    """Sets covers from images named after an SKU or ISBN, and skips files that have a problem.

    Progress is reported as (files done, total).
    """
    return _process_folder(shop, folder, on_progress, writes=True)


def _process_folder(shop: Shop, folder: Path, on_progress: OnProgress, *, writes: bool) -> FolderReport:
    paths = list_files(folder)
    files, problems = match_files(paths, _books_for(shop, paths))
    changes: list[CoverChange] = []
    unchanged = 0
    with ThreadPoolExecutor(min(_THREADS_MAX, os.cpu_count() or 1)) as threads:
        for start in range(0, len(files), _BATCH_FILES):
            batch = files[start : start + _BATCH_FILES]
            covers: list[tuple[ShopBook, str]] = []
            for done, (file, image) in enumerate(zip(batch, threads.map(_convert, batch), strict=True), start):
                on_progress(done, len(files))
                if isinstance(image, FileProblem):
                    problems.append(image)
                    continue
                if writes:
                    # Store the image even if it is unchanged, in case PostgreSQL has lost its data.
                    _store(shop, image)
                digest = digest_of(image)
                changed = [book for book in file.books if book.details.cover != digest]
                covers += [(book, digest) for book in changed]
                changes += [CoverChange(file.path.name, book) for book in changed]
                unchanged += len(file.books) - len(changed)
            if writes:
                catalogue.set_covers(shop, covers)
    on_progress(len(files), len(files))
    return FolderReport(changes, unchanged, sorted(problems))


def _books_for(shop: Shop, paths: Sequence[Path]) -> list[ShopBook]:
    """Returns at least the books on sale that the files can mean, sorted by title."""
    named = candidates.read_named(shop, (code for path in paths for code in codes_of(path))).books
    return sorted((book for book in named if not book.details.removed), key=lambda book: book.title)


def _convert(file: CoverFile) -> bytes | FileProblem:
    try:
        # Opening a named pipe would block forever.
        if not file.path.is_file():
            raise InvalidInputError("this is a broken link or a special file")
        with file.path.open("rb") as opened:
            return encode_cover(opened)
    except OSError as error:
        return FileProblem(file.path.name, "unreadable", f"the file cannot be read: {error.strerror}")
    except InvalidInputError as error:
        return FileProblem(file.path.name, "unreadable", str(error))


def _store(shop: Shop, image: bytes) -> None:
    async def put() -> None:
        try:
            await shop.covers.PutCover(PutCoverRequest(digest=digest_of(image), image=image), timeout=TIMEOUT_S)
        except (Unimplemented, PermissionDenied) as error:
            raise RefusedError(
                f"the service does not accept covers ({error.message}): check that the address is that of an upgraded "
                "suggestions service, and use the operator's certificate if the shop requires one"
            ) from error

    shop.run(put)


def _change(shop: Shop, book: ShopBook, digest: str) -> BookChange:
    catalogue.set_covers(shop, [(book, digest)])
    return BookChange(book, book.with_details(cover=digest))
