"""An operation on one book reads only the books that its name could mean, and gets the same result as from all."""

import pytest
from stdnum import ean

from bookstore.shop import storage
from bookstore.shop.books import candidates, catalogue, covers
from bookstore.shop.books.lookup import find_book
from bookstore.shop.errors import InvalidInputError, RefusedError, ShopError
from db_node import book_index
from db_node.database_machine import Transact
from db_node.remembered_requests import RequestId
from db_node.values import LoggedOperation
from shop_rules.catalogue import load_catalogue
from tests.support.back_office.stocking import HOBBIT, add
from tests.support.bookstore.local_database import import_text, run
from tests.support.logos import logo
from utils.db_client.keys import details_key
from utils.rpc.errors import PermissionDenied, Unimplemented

TITLES = ("C", "C++", "C#", "…", "!", "Éclair", "eclair", "Straße", "It", "Little Men", "snake_case", "三体", HOBBIT)


@pytest.mark.parametrize(
    "command",
    [
        "show Kelp",
        "show elp",
        "edit Kelp --sku K-2 --price 3",
        "stock K-1 +2",
        f"remove {HOBBIT}",
        "restore Gone",
        "add Fern --price 3 --copies 1",
    ],
)
def test_a_command_reads_no_other_book(command, shop, database):
    import_text(shop, "Title,Price,Copies\n" + "".join(f"Other {number},5,1\n" for number in range(20)))
    add(shop, sku="K-1", isbn=HOBBIT)
    catalogue.remove_book(shop, catalogue.add_book(shop, "Gone", price="1", copies="1").book_id)
    database.prefixes_read.clear()
    database.keys_read.clear()
    run("books", *command.split())
    assert set(database.prefixes_read).isdisjoint(storage.BOOK_PREFIXES)
    assert not [key for key in database.keys_read if "Other" in key]


def test_a_few_covers_are_matched_without_reading_the_catalogue(shop, database, tmp_path):
    add(shop, "Kelp", sku="K-1")
    add(shop, "The Hobbit", isbn=HOBBIT)
    catalogue.remove_book(shop, add(shop, "Gone", sku="G-1"))
    folder = tmp_path / "covers"
    folder.mkdir()
    for name in ("k-1", "0-261-10221-4", "G-1"):
        (folder / f"{name}.png").write_bytes(logo())
    database.prefixes_read.clear()
    report = covers.preview_folder(shop, folder)
    assert [change.book.title for change in report.changes] == ["The Hobbit", "Kelp"]
    assert [problem.name for problem in report.problems] == ["G-1.png"]
    assert set(database.prefixes_read).isdisjoint(storage.BOOK_PREFIXES)


@pytest.mark.parametrize("files", [book_index.NAMES_MAX // 2, book_index.NAMES_MAX // 2 + 1])
def test_covers_never_exceed_the_names_of_one_request(shop, tmp_path, files):
    folder = tmp_path / "covers"
    folder.mkdir()
    for number in range(files):
        # With its hyphen, the name differs from its ISBN, so it counts twice.
        digits = f"9798{number:08}"
        (folder / f"{digits}-{ean.calc_check_digit(digits)}.png").touch()
    assert len(covers.preview_folder(shop, folder).problems) == files


def _outcome(books, name, **options):
    try:
        return find_book(books, name, **options)
    except ShopError as error:
        return type(error), str(error)


def test_every_name_means_the_same_among_its_candidates_as_in_the_whole_catalogue(shop, database):
    for sample in load_catalogue():
        database.seed(sample.key)
    for number, title in enumerate(TITLES):
        catalogue.add_book(shop, title, price="1", copies="1", sku=f"ᾳ-{number}")
    add(shop, isbn=HOBBIT)
    catalogue.edit_book(shop, add(shop, isbn=HOBBIT, condition="Poor"), title="Seaweed")
    catalogue.remove_book(shop, "eclair")
    database.seed("Unreadable")
    database.apply(Transact((LoggedOperation(details_key("Unreadable"), "{"),), RequestId("test", 1)))

    everything = storage.read_inventory(shop).books
    samples = [book for book in everything if book.sample_id][:5]
    names = {"", "?", "...", "+", "kelp", "weed", "strasse", "unread", "nothing", "own", f"{HOBBIT[:3]}-{HOBBIT[3:]}"}
    for book in [*samples, *(book for book in everything if not book.sample_id)]:
        names |= {book.key, book.title.upper(), book.title[1:], book.book_id, book.details.sku.upper()}
    for name in names:
        some = candidates.read_for_name(shop, name).books
        for options in ({}, {"partial": True}, {"prefer_removed": True}):
            assert _outcome(some, name, **options) == _outcome(everything, name, **options), name


def test_the_index_reads_only_the_books_that_have_changed(shop, monkeypatch):
    add(shop)
    catalogue.add_book(shop, "Fern", price="1", copies="1", sku="old")
    catalogue.edit_book(shop, "Fern", sku="new")
    indexed, put = [], book_index.NameIndex.put
    monkeypatch.setattr(book_index.NameIndex, "put", lambda *arguments: (indexed.append(arguments[1]), put(*arguments)))
    assert catalogue.get_book(shop, "new").title == "Fern"
    assert candidates.read_named(shop, ["old"]).books == []
    assert indexed == ["Fern"]


def test_the_index_finds_the_books_of_a_snapshot(shop, database, monkeypatch):
    monkeypatch.setattr(book_index, "_BATCH_BOOKS", 1)
    add(shop)
    for title in ("Fern", "Moss"):
        database.seed(title)
    database.machine.restore(database.machine.snapshot())
    assert len(candidates.read_named(shop, ["Kelp", "Fern", "Moss"]).books) == 3


@pytest.mark.parametrize("refusal", [Unimplemented, PermissionDenied, None])
def test_all_books_are_read_if_the_index_is_missing_or_finds_too_many(refusal, shop, database, monkeypatch):
    async def refuse(*_):
        raise refusal("this is release 1.5")

    add(shop, condition="Poor")
    add(shop)
    if refusal:
        monkeypatch.setattr(database.book_index, "FindBookKeys", refuse)
    else:
        monkeypatch.setattr(book_index, "FOUND_MAX", 1)
    with pytest.raises(InvalidInputError, match="several books"):
        catalogue.remove_book(shop, "Kelp")
    with pytest.raises(RefusedError, match="already sells"):
        add(shop)


def test_the_limit_counts_the_books_that_were_not_read_but_no_sample(shop, database, monkeypatch):
    monkeypatch.setattr(catalogue, "BOOKS_MAX", 1)
    database.seed(load_catalogue()[0].key)
    add(shop)
    with pytest.raises(RefusedError, match="limit"):
        catalogue.add_book(shop, "Fern", price="1", copies="1")
