"""Matches the files in a folder to books by file name, without opening the files."""

from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec

from bookstore.shop.books.lookup import isbn_in
from bookstore.shop.errors import InvalidInputError
from bookstore.shop.shop_book import ShopBook
from utils.domain import spelling

# Windows, macOS, zip archives and network drives create these files and folders.
_SYSTEM_NAMES: Final = frozenset({"thumbs.db", "ehthumbs.db", "desktop.ini", "__macosx", "icon\r", "@eadir"})


class CoverFile(msgspec.Struct, frozen=True):
    path: Path
    books: Sequence[ShopBook]


class FileProblem(msgspec.Struct, frozen=True, order=True):
    """A file that is skipped. `kind` is "unmatched", "duplicate" or "unreadable"."""

    name: str
    kind: str
    cause: str

    def __str__(self) -> str:
        return f"{self.name}: {self.cause}"


def list_files(folder: Path) -> list[Path]:
    """Returns the entries of the folder, except hidden and system files. Raises InvalidInputError."""
    try:
        paths = sorted(folder.iterdir())
    except OSError as error:
        raise InvalidInputError(f"the folder {folder} cannot be read: {error.strerror}") from error
    return [path for path in paths if not path.name.startswith(".") and path.name.lower() not in _SYSTEM_NAMES]


def match_files(paths: Sequence[Path], books: Sequence[ShopBook]) -> tuple[list[CoverFile], list[FileProblem]]:
    """Assigns at most one file to each book. A file named after the SKU wins over a file named after the ISBN."""
    with_sku = {book.details.sku.casefold(): book for book in books if book.details.sku}
    with_isbn: defaultdict[str, list[ShopBook]] = defaultdict(list)
    for book in books:
        if book.details.isbn:
            with_isbn[book.details.isbn].append(book)
    problems: list[FileProblem] = []
    # Files named after an SKU are grouped by book key. The other files are grouped by ISBN.
    by_key: defaultdict[str, list[CoverFile]] = defaultdict(list)
    by_isbn: defaultdict[str, list[CoverFile]] = defaultdict(list)
    for path in paths:
        name = spelling.line(path.stem)
        if path.is_dir():
            problems.append(FileProblem(path.name, "unmatched", "subfolders are not searched"))
        elif item := with_sku.get(name.casefold()):
            by_key[item.key].append(CoverFile(path, [item]))
        elif copies := with_isbn.get(isbn := isbn_in(name) or ""):
            by_isbn[isbn].append(CoverFile(path, copies))
        elif isbn:
            problems.append(FileProblem(path.name, "unmatched", f"no book on sale has the ISBN {isbn}"))
        else:
            cause = f"“{name}” is neither a valid ISBN nor the SKU of a book on sale"
            problems.append(FileProblem(path.name, "unmatched", cause))
    files = []
    for code, groups in (("SKU", by_key), ("ISBN", by_isbn)):
        for group in groups.values():
            if len(group) > 1:
                cause = f"{len(group)} files have the {code} of “{group[0].books[0].title}”: keep one of them"
                problems += [FileProblem(file.path.name, "duplicate", cause) for file in group]
            elif left := [book for book in group[0].books if code == "SKU" or book.key not in by_key]:
                files.append(CoverFile(group[0].path, left))
            else:
                cause = "every item with this ISBN also has a file that is named by its SKU"
                problems.append(FileProblem(group[0].path.name, "duplicate", cause))
    return sorted(files, key=lambda file: file.path), problems
