"""The check of the public API, on a small repository of its own."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.needs import needs

pytestmark = needs("git-history", is_there=bool(shutil.which("git")), otherwise="needs git")

BOOKS = """
import msgspec

LIMIT = 1

class Book(msgspec.Struct):
    title: str

class Store:
    def add(self, book, copies=1): ...
    def clear(self): ...
    def __exit__(self, kind, error, trace): ...

def find(title): ...
"""


def git(directory: Path, *arguments: str) -> str:
    settings = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
    command = ["git", "-c", "user.name=Test", "-c", "user.email=test@example.com", *arguments]
    return subprocess.check_output(command, cwd=directory, env=settings, text=True).strip()


def commit(directory: Path) -> str:
    git(directory, "add", "--all")
    git(directory, "commit", "--quiet", "--message=Change")
    return git(directory, "rev-parse", "HEAD")[:8]


def write(directory: Path, **modules: str) -> None:
    for name, source in modules.items():
        (directory / "library" / f"{name}.py").write_text(source)


def list_names(repository: Path, *names: str) -> None:
    listed = repository / "public_api.toml"
    releases = listed.read_text().partition("[[release]]")[2]
    listed.write_text(f"names = {list(names)}\n[[release]]{releases}")


def check(directory: Path, must_run: str = "") -> tuple[int, str]:
    settings = {"PYTHONPATH": str(Path(__file__).parents[3]), "MUST_RUN": must_run}
    command = [sys.executable, "-B", "-m", "tests.support.public_api"]
    done = subprocess.run(
        command, cwd=directory, env=os.environ | settings, capture_output=True, text=True, check=False
    )
    return done.returncode, done.stdout + done.stderr


def breaks(directory: Path) -> list[str]:
    status, output = check(directory)
    assert status == 1, output
    return [line.partition(" (since ")[0] for line in output.splitlines()[:-1]]


@pytest.fixture
def repository(tmp_path: Path) -> Path:
    root = tmp_path / "repository"
    (root / "library").mkdir(parents=True)
    git(root, "init", "--quiet", "--initial-branch=main")
    write(root, __init__="", books=BOOKS, prices="def price(book): ...", _internal="def helper(): ...")
    (root / "public_api.toml").write_text(f'[[release]]\ncommit = "{commit(root)}"\nadds = ["library"]\n')
    commit(root)
    return root


def test_each_break_is_named(repository: Path) -> None:
    changed = BOOKS.replace("    def clear(self): ...\n", "").replace("copies=1", "count=1")
    write(repository, books=changed.replace("title: str", "title: str\n    year: int").replace("LIMIT", "MAXIMUM"))
    (repository / "library/prices.py").rename(repository / "library/money.py")
    assert breaks(repository) == [
        "library.books.Book.__init__(year): Parameter was added as required",
        "library.books.LIMIT: Public object was removed",
        "library.books.Store.add(copies): Parameter was removed",
        "library.books.Store.clear: Public object was removed",
        "library.prices: Module cannot be imported (No module named 'library.prices')",
    ]


def test_the_constructor_of_a_structs_subclass_is_compared(repository: Path) -> None:
    source = "from library.books import Book\nclass Copy(Book, frozen=True):\n    shelf: str\n"
    write(repository, copies=source)
    list_names(repository, "library.copies:Copy")
    commit(repository)
    write(repository, copies=source + "    condition: str\n")
    assert breaks(repository) == ["library.copies.Copy.__init__(condition): Parameter was added as required"]


def test_changes_that_break_nobody_pass(repository: Path) -> None:
    changed = BOOKS.replace("LIMIT = 1", "LIMIT = 2").replace("copies=1", "copies=2, shelf=0")
    changed = changed.replace("def clear(self): ...", "def empty(self): ...\n    clear = empty")
    changed = changed.replace("kind, error, trace", "*_").replace("title: str", "title: str\n    year: int = 0")
    write(repository, books=changed, _internal="")
    status, output = check(repository)
    assert (status, output.startswith("The public API is compatible")) == (0, True), output


def test_a_moved_function_is_compared_at_its_new_place(repository: Path) -> None:
    alias = "import sys\nfrom library import money\nsys.modules[__name__] = money"
    write(repository, prices=alias, money="def price(title): ...")
    assert breaks(repository) == [
        "library.money.price(book): Parameter was removed",
        "library.money.price(title): Parameter was added as required",
    ]


def test_a_new_name_is_protected_only_if_it_is_listed(repository: Path) -> None:
    with_methods = BOOKS.replace("    def clear", "    def count(self): ...\n    def sort(self): ...\n    def clear")
    write(repository, books=with_methods + "def sell(): ...\ndef lend(): ...")
    list_names(repository, "library.books:sell", "library.books:Store.count")
    commit(repository)
    write(repository, books=BOOKS)
    list_names(repository)
    expected = ["library.books.Store.count: Public object was removed", "library.books.sell: Public object was removed"]
    assert breaks(repository) == expected
    commit(repository)
    assert breaks(repository) == expected


def test_a_later_release_protects_only_the_names_that_it_listed(repository: Path) -> None:
    write(repository, books=BOOKS + "def sell(): ...\ndef lend(): ...")
    list_names(repository, "library.books:sell")
    release = commit(repository)
    with (repository / "public_api.toml").open("a") as listed:
        listed.write(f'[[release]]\ncommit = "{release}"\n')
    write(repository, books=BOOKS)
    list_names(repository)
    commit(repository)
    write(repository, _internal="")
    assert breaks(repository) == ["library.books.sell: Public object was removed"]


def test_an_argument_that_a_public_function_gained_in_a_later_release_is_protected(repository: Path) -> None:
    gained = BOOKS.replace("copies=1", "copies=1, shelf=0").replace("title: str", "title: str\n    year: int = 0")
    write(repository, books=gained + "def lend(days=1): ...")
    write(repository, prices="from library.money import price", money="def price(book, tax=0): ...")
    release = commit(repository)
    with (repository / "public_api.toml").open("a") as listed:
        listed.write(f'[[release]]\ncommit = "{release}"\n')
    write(repository, books=BOOKS + "def lend(): ...")
    write(repository, prices="from library.sums import price", money="", sums="def price(book): ...")
    commit(repository)
    write(repository, _internal="")
    assert breaks(repository) == [
        "library.books.Book.__init__(year): Parameter was removed",
        "library.books.Store.add(shelf): Parameter was removed",
        "library.sums.price(tax): Parameter was removed",
    ]


def test_a_listed_module_or_name_must_exist(repository: Path) -> None:
    list_names(repository, "library.books:Store.add", "library.books:Store.ad")
    listed = repository / "public_api.toml"
    listed.write_text(listed.read_text().replace('"library"', '"library.boks"'))
    status, output = check(repository)
    assert (status, "do not exist: library.boks, library.books:Store.ad." in output) == (1, True), output


@pytest.mark.parametrize(("must_run", "expected"), [("", 0), ("etcd git-history", 1)])
def test_a_shallow_clone_is_told_what_was_not_compared(repository: Path, must_run: str, expected: int) -> None:
    git(repository.parent, "clone", "--quiet", "--depth=1", repository.as_uri(), "shallow")
    status, output = check(repository.parent / "shallow", must_run)
    assert (status, output.startswith("The public API was NOT compared")) == (expected, True), output
