"""Matches the files in a folder to books by file name, without opening the files."""

from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec

from bookstore.shop.book_lists.names import sku_key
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


# Files that compete for the same books.
_Groups = dict[str, list[CoverFile]]


def list_files(folder: Path) -> list[Path]:
    """Returns the entries of the folder, except hidden and system files. Raises InvalidInputError."""
    try:
        paths = sorted(folder.iterdir())
    except OSError as error:
        raise InvalidInputError(f"the folder {folder} cannot be read: {error.strerror}") from error
    return [path for path in paths if not path.name.startswith(".") and path.name.lower() not in _SYSTEM_NAMES]


def codes_of(path: Path) -> tuple[str, str]:
    """Returns the SKU, in the form of `names.sku_key`, and the ISBN that the file's name can mean."""
    name = spelling.line(path.stem)
    return sku_key(name), isbn_in(name) or ""


def match_files(paths: Sequence[Path], books: Sequence[ShopBook]) -> tuple[list[CoverFile], list[FileProblem]]:
    """Assigns at most one file to each book. A file named after the SKU wins over a file named after the ISBN."""
    by_key, by_isbn, problems = _group_files(paths, books)
    files = []
    for group in by_key.values():
        if len(group) > 1:
            problems += _duplicates(group, "SKU")
        else:
            files += group
    for group in by_isbn.values():
        file = group[0]
        without_own_file = [book for book in file.books if book.key not in by_key]
        if len(group) > 1:
            problems += _duplicates(group, "ISBN")
        elif without_own_file:
            files.append(CoverFile(file.path, without_own_file))
        else:
            cause = "every item with this ISBN also has a file that is named by its SKU"
            problems.append(FileProblem(file.path.name, "duplicate", cause))
    return sorted(files, key=lambda file: file.path), problems


def _group_files(paths: Sequence[Path], books: Sequence[ShopBook]) -> tuple[_Groups, _Groups, list[FileProblem]]:
    """Groups the files with an SKU by book key, and those with an ISBN by ISBN. Any other file is a problem."""
    with_sku = {book.details.sku.casefold(): book for book in books if book.details.sku}
    with_isbn: defaultdict[str, list[ShopBook]] = defaultdict(list)
    for book in books:
        if book.details.isbn:
            with_isbn[book.details.isbn].append(book)

    by_key: _Groups = defaultdict(list)
    by_isbn: _Groups = defaultdict(list)
    problems = []
    for path in paths:
        if path.is_dir():
            problems.append(FileProblem(path.name, "unmatched", "subfolders are not searched"))
            continue
        name = spelling.line(path.stem)
        item = with_sku.get(name.casefold())
        if item:
            by_key[item.key].append(CoverFile(path, [item]))
            continue
        isbn = isbn_in(name)
        if isbn is None:
            cause = f"“{name}” is neither a valid ISBN nor the SKU of a book on sale"
            problems.append(FileProblem(path.name, "unmatched", cause))
        elif isbn in with_isbn:
            by_isbn[isbn].append(CoverFile(path, with_isbn[isbn]))
        else:
            problems.append(FileProblem(path.name, "unmatched", f"no book on sale has the ISBN {isbn}"))
    return by_key, by_isbn, problems


def _duplicates(group: Sequence[CoverFile], code: str) -> list[FileProblem]:
    title = group[0].books[0].title
    cause = f"{len(group)} files have the {code} of “{title}”: keep one of them"
    return [FileProblem(file.path.name, "duplicate", cause) for file in group]
