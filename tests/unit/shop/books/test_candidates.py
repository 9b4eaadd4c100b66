"""An operation on one book reads only the books that its name could mean, and gets the same result as from all."""

import pytest

from bookstore.shop import storage
from bookstore.shop.book_lists.rows import BookRow
from bookstore.shop.books import browsing, candidates, catalogue, comparison, covers, lookup
from bookstore.shop.books.lookup import find_book
from bookstore.shop.errors import InvalidInputError, NotFoundError, RefusedError, ShopError
from db_node import book_index
from db_node.database_machine import Transact
from db_node.remembered_requests import RequestId
from db_node.values import LoggedOperation
from tests.support.back_office.stocking import HOBBIT, add
from tests.support.bookstore.local_database import import_text, run
from tests.support.logos import logo
from utils.catalogue import load_catalogue
from utils.catalogue.details import own_book_id
from utils.db_client.client import BOOK_NAMES_MAX
from utils.db_client.keys import LAB_EDITION, details_key, price_key, stock_key
from utils.pb.book_index_pb2 import FindBookKeysResponse

TITLES = ("C", "C++", "C#", "…", "!", "Éclair", "eclair", "Straße", "It", "Little Men", "snake_case", "三体", HOBBIT)


@pytest.mark.parametrize(
    "command",
    [
        "list elp",
        "list gon --removed",
        "show Kelp",
        "show elp",
        "edit Kelp --sku K-2 --price 3",
        "stock K-1 +2",
        f"remove {HOBBIT}",
        "restore Gone",
        "add Fern --price 3 --copies 1",
        "import {folder}/list.csv --yes",
    ],
)
def test_a_command_reads_no_other_book(command, shop, database, tmp_path):
    (tmp_path / "list.csv").write_text("Title,SKU,Price,Copies\nKelp,K-1,4,2\nFern,F-1,3,1\n")
    import_text(shop, "Title,Price,Copies\n" + "".join(f"Other {number},5,1\n" for number in range(20)))
    add(shop, sku="K-1", isbn=HOBBIT)
    catalogue.remove_book(shop, catalogue.add_book(shop, "Gone", price="1", copies="1").book_id)
    database.prefixes_read.clear()
    database.keys_read.clear()
    run("books", *command.format(folder=tmp_path).split())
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


def test_all_books_are_read_for_more_names_than_one_request_takes(shop):
    add(shop)
    names = [f"Other {number}" for number in range(BOOK_NAMES_MAX + 1)]
    assert candidates.read_named(shop, names[1:]).books == []
    assert [book.title for book in candidates.read_named(shop, names).books] == ["Kelp"]


def test_a_book_is_found_by_its_id_without_reading_the_catalogue(shop, database):
    book_id = add(shop)
    database.prefixes_read.clear()
    assert browsing.book_with_id(shop, book_id).title == "Kelp"
    assert set(database.prefixes_read).isdisjoint(storage.BOOK_PREFIXES)
    with pytest.raises(NotFoundError):
        browsing.book_with_id(shop, "Kelp")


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


def test_every_search_finds_and_counts_the_same_among_its_candidates_as_in_the_whole_catalogue(shop, database):
    database.seed(load_catalogue()[0].key)
    for number, title in enumerate(TITLES):
        catalogue.add_book(shop, title, price="1", copies="1", sku=f"xᾳ-{number}", author="J. R. R. Bjǿrn-Łoś")
    catalogue.edit_book(shop, add(shop, isbn=HOBBIT), title="Seaweed")
    catalogue.remove_book(shop, "eclair")
    catalogue.restore_book(shop, catalogue.remove_book(shop, "It").book_id)
    database.seed("Unreadable")
    database.seed(f"{LAB_EDITION}1")
    unreadable = LoggedOperation(details_key("Unreadable"), '{"removed": true, "version": 99}')
    prices = [LoggedOperation(price_key(key), 100) for key in ("Only price", "Stocked later")]
    database.apply(Transact((unreadable, *prices), RequestId("test", 1)))
    assert candidates.read_for_words(shop, "later", removed=False)[0] == []
    database.apply(Transact((LoggedOperation(stock_key("Stocked later"), 1),), RequestId("test", 2)))

    everything = storage.read_inventory(shop).books
    queries = {"", "+", "kelp", "only", "j.r.r. los", "weed 0261", "0-261-10221-4", "nothing"}
    for book in everything:
        queries |= {book.title.upper(), book.title[1:], book.details.author, book.details.sku}
    for removed in (False, True):
        listed = [book for book in everything if book.details.removed == removed]
        for query in queries:
            some, total = candidates.read_for_words(shop, query, removed=removed)
            assert (lookup.search(some, query), total) == (lookup.search(listed, query), len(listed)), query


def test_a_search_reads_all_books_if_the_database_is_too_old_to_search(shop, monkeypatch):
    add(shop)
    monkeypatch.setattr(book_index.pb, "FindBookKeysResponse", lambda **_: FindBookKeysResponse(priced_keys=1))
    books, total = candidates.read_for_words(shop, "elp", removed=False)
    assert ([book.title for book in books], total) == (["Kelp"], 1)


def test_every_row_has_the_same_outcome_among_its_candidates_as_in_the_whole_catalogue(shop, database, monkeypatch):
    monkeypatch.setattr(comparison, "suffixed_key", lambda title: f"{title} [0]")
    for number, title in enumerate(TITLES):
        catalogue.add_book(shop, title, price="1", copies="1", sku=f"ᾳ-{number}" if number % 2 else "S" * (number == 6))
    catalogue.edit_book(shop, add(shop, isbn=HOBBIT), title="Kelps")
    catalogue.add_book(shop, "Moss (Ann Vale)", price="1", copies="1", author="Ann Vale")
    database.apply(Transact((LoggedOperation(stock_key("Only stock"), 1),), RequestId("test", 1)))

    def outcome(row, inventory):
        compared = comparison.Comparison([row], inventory.books, other_keys=inventory.other_keys)
        return compared.writes, compared.problems, compared.notes

    everything = storage.read_inventory(shop)
    titles = {"", "Kelp", "Kelps", "Moss", "Only stock", "STRASSE", *TITLES, *map(str.upper, TITLES)}
    for title in titles:
        for more in ({}, {"author": "Ann Vale"}, {"isbn": HOBBIT}, {"sku": "ᾼ-1"}, {"book_id": own_book_id("It")}):
            row = BookRow(2, title=title, price_cents=500, copies=2, **more)
            assert outcome(row, catalogue.read_for_rows(shop, [row])) == outcome(row, everything), row


def test_the_index_reads_only_the_books_that_have_changed(shop, monkeypatch):
    add(shop)
    catalogue.add_book(shop, "Fern", price="1", copies="1", sku="old")
    catalogue.edit_book(shop, "Fern", sku="new")
    indexed, put = [], book_index.NameIndex.put

    def recording_put(index, key, *names, searched):
        indexed.append(key)
        put(index, key, *names, searched=searched)

    monkeypatch.setattr(book_index.NameIndex, "put", recording_put)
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


def test_all_books_are_read_if_the_index_finds_too_many(shop, monkeypatch):
    add(shop, condition="Poor")
    add(shop)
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
