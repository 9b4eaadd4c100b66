"""Parses and validates the rows of a book list."""

from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from bookstore.errors import InvalidInputError
from bookstore.shop.book_lists import attributes, texts
from bookstore.shop.book_lists.assignment import apply_choices
from bookstore.shop.book_lists.body import body_of
from bookstore.shop.book_lists.book_row import BookRow
from bookstore.shop.book_lists.cells import ROWS_MAX, Cell, FileTables, Row, is_empty
from bookstore.shop.book_lists.choices import QUANTITIES, Choices
from bookstore.shop.book_lists.columns import COLUMNS_MAX, Column, Header, suitability
from bookstore.shop.book_lists.currencies import shop_currency
from bookstore.shop.book_lists.headers import locate_table
from bookstore.shop.book_lists.headings import meaning_of
from bookstore.shop.book_lists.identifiers import read_isbn
from bookstore.shop.book_lists.layouts import FIELDS, IDENTIFIERS, QUALIFYING, field_of
from bookstore.shop.book_lists.memory import Memory, Recall, memory_key
from bookstore.shop.book_lists.numbers import decimal_mark
from bookstore.shop.book_lists.offers import OfferReader
from bookstore.shop.book_lists.onix.questions import ask_about_supply
from bookstore.shop.book_lists.outline import OutlineColumn, describe
from bookstore.shop.book_lists.problems import FieldsError, Notes, RowProblem
from bookstore.shop.book_lists.questions import Question, encoding_question, merged, still_open
from bookstore.shop.book_lists.records import RecordMaker, RowRecord
from bookstore.shop.book_lists.repeated_rows import RepeatedRow, added_up
from bookstore.shop.book_lists.statuses import ask_about_attributes
from bookstore.shop.book_lists.surroundings import check_surroundings, context_of
from bookstore.shop.book_lists.value_meanings import FOR_SALE, USED
from bookstore.shop.book_lists.variants import Variants
from utils.catalogue import works
from utils.catalogue.attributes import TEXT_FIELDS
from utils.domain.money import CURRENCY_CODE

__all__ = ["BookRow", "BookRows", "read_fields", "read_isbn", "read_rows"]


class BookRows(msgspec.Struct, frozen=True):
    """`rows` holds the valid rows, and `problems` explains each rejected row."""

    rows: Sequence[BookRow]
    problems: Sequence[RowProblem]
    notes: Sequence[str]
    # For each field, the column or default that its values came from, as shown in the preview.
    sources: Mapping[str, str] = {}
    # The name of the recognised layout, such as "Shopify".
    layout: str = ""
    # The currency in which the prices were read.
    currency: str = CURRENCY_CODE
    columns: Sequence[OutlineColumn] = ()
    # Unless they are all conditional, `read_rows` raises UnclearListError.
    questions: Sequence[Question] = ()
    # The choices with which the rows were read, including the remembered ones.
    choices: Choices = Choices()
    # Whether any choices were remembered for the header row.
    has_memory: bool = False
    # The key of that memory, and its content once the rows are imported. A list without a header has no key.
    memory_key: str = ""
    memory: Memory = Memory()

    def open_columns(self, *, is_strict: bool = True) -> list[OutlineColumn]:
        """Returns the columns that lack a meaning, and that no question is about.

        Without `is_strict`, those are only the columns in which some values have a meaning and others do not, and those
        with a value that has a word such as "sold" or "reserved".
        """
        asked = {column.name for question in still_open(self.questions) for column in question.columns}
        columns = [each for each in self.columns if each.is_open and each.name not in asked]
        return [each for each in columns if is_strict or each.may_matter]

    def asking_for_titles(self) -> "BookRows":
        """Adds a question that offers the likeliest unknown column as the titles. Use it if new books lack a title."""
        words = {each.name: suitability("title", set(each.values)) for each in self.open_columns() if not each.field}
        if "title" in {*self.sources, *self.choices.columns} or not any(words.values()):
            return self
        question = Question("title", "a new book needs a title", [Column(0, max(words, key=words.__getitem__))])
        return self.asking(question)

    def asking(self, question: Question) -> "BookRows":
        return replace(self, questions=[question, *self.questions])


class UnclearListError(InvalidInputError):
    """The list leaves questions open. `guessed` has them, and the rows as the likeliest answers would give them."""

    def __init__(self, guessed: BookRows, columns: Iterable[OutlineColumn] = ()) -> None:
        unknown = (f"say what the column “{each.name}” means: it has {each.listing}" for each in columns)
        super().__init__("\n".join([*map(str, still_open(guessed.questions)), *unknown]), argument="column")
        self.guessed = guessed


def read_rows(
    tables: FileTables,
    sheet: str | None = None,
    *,
    columns: Mapping[str, str] = {},
    defaults: Mapping[str, str] = {},
    choices: Choices | None = None,
    recall: Recall | None = None,
    is_strict: bool = False,
) -> BookRows:
    """Parses the books in a file. Raises InvalidInputError if the file as a whole is unusable or unclear.

    `columns` and `defaults` are short for `choices` with only these two. The choices override those that `recall` has
    for the header row. With `is_strict`, a list is unclear until every column with data has a meaning or is ignored.
    """
    given = choices or Choices(columns=columns, defaults=defaults)
    _check_fields(given.columns, (*FIELDS, *QUALIFYING), "column")
    table, row, headings = locate_table(tables.tables, sheet, given.columns, given.defaults)
    if len(table.rows) - row > ROWS_MAX:
        raise InvalidInputError(f"the file has more than {ROWS_MAX:,} rows: import it in parts")
    context = context_of(table, row, tables.file_name)
    below = [cells for cells in table.rows[row:] if not is_empty(cells)]
    key = memory_key(headings, context)
    memory = recall(key) if recall and key else Memory()
    choices, unseen = memory.applied_to(headings, below)
    choices = choices.updated(given.for_headings(headings))
    default_values = _default_values(choices.defaults)

    questions = [encoding_question(tables.guessed_encoding)] if tables.guessed_encoding else []
    header = apply_choices(table, row, headings, choices, questions.append)
    check_surroundings(table, header, tables.file_name, choices.columns.keys(), questions.append)
    ask_about_attributes(header, below, given.columns.keys(), questions.append)
    if tables.layout == "ONIX":
        ask_about_supply(header, below, given.columns.keys(), questions.append)
    notes = Notes()
    body, misaligned = body_of(table, header, notes)
    with_rivals_ignored = replace(header, ignored={*header.ignored, *_rivals(header, given.columns)})
    outline = describe(with_rivals_ignored, [cells for _, cells in body], unseen)
    if is_strict:
        if len(outline) > COLUMNS_MAX:
            raise InvalidInputError(f"the file has data in more than {COLUMNS_MAX} columns: delete the unused ones")
        questions = [each for each in questions if not each.is_guess]
    rows, problems, sources = _rows(header, body, choices, default_values, notes, former_titles=table.former_titles)
    found = BookRows(
        rows=sorted(rows, key=lambda book: book.row),
        problems=sorted(misaligned + problems, key=lambda problem: problem.row),
        notes=[*tables.notes, *_header_notes(header, outline), *notes.summary()],
        sources=sources,
        layout=tables.layout or header.layout.name,
        currency=shop_currency().code,
        columns=outline,
        questions=merged(questions, header),
        choices=choices,
        has_memory=memory.choices != Choices(),
        memory_key=key,
        memory=memory.with_choices(choices, header, below, context),
    )
    unknown = found.open_columns(is_strict=is_strict)
    if unknown or still_open(found.questions):
        raise UnclearListError(found, unknown)
    return found


def _rivals(header: Header, chosen: Mapping[str, str]) -> Iterator[Column]:
    """Yields the unused columns that need no question, because the owner has settled the field that they may hold."""
    # Choosing one status leaves the others open, because any of them may take a book off sale.
    settled = {field for field, name in chosen.items() if field != "status" or not name}
    if settled & QUANTITIES:
        settled |= QUANTITIES
    for column in header.unused():
        meaning = meaning_of(column.name)
        if meaning and meaning.role in settled:
            yield column
    if "status" in settled:
        yield from header.overruled


def _rows(
    header: Header,
    body: Sequence[tuple[int, Row]],
    choices: Choices,
    defaults: Mapping[str, object],
    notes: Notes,
    *,
    former_titles: Mapping[int, str],
) -> tuple[list[BookRow], list[RowProblem], dict[str, str]]:
    """Returns the valid rows, the problems of the others, and the source of each field. Adds to `notes`."""
    mark = decimal_mark(_numeric_cells(header, body))
    offers = OfferReader(header, mark, ignores_copies=choices.columns.get("copies") == "")
    variants = Variants(header, RecordMaker(header, notes, former_titles=former_titles), choices.columns.keys())

    parts_by_item: dict[Hashable, list[RepeatedRow]] = {}
    problems: list[RowProblem] = []
    for record in variants.records(body):
        book = _book(record, header, offers)
        if defaults:
            book = _with_defaults(book, defaults)
        is_identified = book.title or book.isbn or book.sku or book.book_id
        if not is_identified and not record.problems:
            record.problems.append(RowProblem(book.row, "", "has no title, ISBN or SKU: add one, or delete the row"))
        problems += record.problems
        part = RepeatedRow(book, place=record.text("place") or book.location, is_valid=not record.problems)
        item = (record.text("key"), attributes.title_parts(record), _without_stock(book))
        parts_by_item.setdefault(item, []).append(part)

    is_delivery = "received" in header.columns
    rows = []
    for parts in parts_by_item.values():
        rows += added_up(parts, is_delivery, notes, problems)
    return rows, problems, _sources(header, variants.sources, choices.defaults)


def _numeric_cells(header: Header, body: Sequence[tuple[int, Row]]) -> Iterator[Cell]:
    indexes = [column.index for column in header.columns_of("price", "copies", "received")]
    for _, row in body:
        for index in indexes:
            if index < len(row):
                yield row[index]


def _without_stock(book: BookRow) -> BookRow:
    """Clears the fields in which two rows of the same item may differ."""
    return replace(book, row=0, copies=None, copies_added=None, counts=None, location="", defaulted=(), former_title="")


def read_fields(fields: Mapping[str, object]) -> BookRow:
    """Parses one book from a form, given as text for each field name. Raises InvalidInputError for any flaw."""
    _check_fields(fields, FIELDS, "")
    header = Header(0, list(fields), {name: [Column(index, name)] for index, name in enumerate(fields)})
    record = RecordMaker(header, Notes(), is_strict=True).make(1, [str(text) for text in fields.values()])
    mark = decimal_mark(str(fields.get(name, "")) for name in ("price", "copies"))
    book = _book(record, header, OfferReader(header, mark))
    if record.problems:
        raise FieldsError({each.column: each.message for each in record.problems})
    return book


def _book(record: RowRecord, header: Header, offers: OfferReader) -> BookRow:
    # Marketplaces allow longer titles than this shop does. Shorten those, so that their exports can be imported as is.
    title, former_title = attributes.title(record, may_shorten=header.layout.is_foreign)
    offer = msgspec.structs.asdict(offers.read(record))
    book = BookRow(
        row=record.number,
        title=title,
        former_title=former_title,
        author=attributes.author(record),
        isbn=attributes.isbn(record),
        year=record.first("year", texts.year, is_optional=True),
        subjects=attributes.subjects(record),
        description=attributes.optional_text(record, "description"),
        book_id=attributes.identifier(record, "id"),
        sku=attributes.identifier(record, "sku"),
        **_optional_texts(record) | offer,
    )
    return replace(book, condition="Used") if USED in record.cells and not works.is_one_off(book.condition) else book


def _optional_texts(record: RowRecord) -> dict[str, Any]:
    return {name: attributes.optional_text(record, name) for name in TEXT_FIELDS if name in record.cells}


def _check_fields(names: Iterable[str], valid: Sequence[str], argument: str) -> None:
    for name in names:
        if name not in valid:
            raise InvalidInputError(f"“{name}” is not one of the fields {', '.join(valid)}", argument=argument)


def _default_values(defaults: Mapping[str, str]) -> dict[str, object]:
    """Returns the parsed default values, keyed by the attribute names of BookRow."""
    _check_fields(defaults, [field for field in FIELDS if field not in IDENTIFIERS], "default")
    try:
        book = read_fields(defaults)
    except InvalidInputError as error:
        raise InvalidInputError(f"a default is invalid: {error}", argument="default") from None
    values = msgspec.structs.asdict(book).items()
    return {name: value for name, value in values if name not in ("row", "counts") and _is_set(value)}


def _with_defaults(book: BookRow, values: Mapping[str, object]) -> BookRow:
    missing = {name: value for name, value in values.items() if not _is_set(getattr(book, name))}
    if (book.copies, book.copies_added, book.copies_on_hand) != (None, None, None):
        missing.pop("copies", None)
        missing.pop("copies_added", None)
    return replace(book, **missing, defaulted=tuple(sorted(missing)))


def _is_set(value: object) -> bool:
    return value not in (None, "", ())


def _header_notes(header: Header, outline: Iterable[OutlineColumn]) -> list[str]:
    partly_used = [column.name for column in header.columns.get("remarks", ())]
    unused = [each.heading for each in outline if each.heading not in ("", *partly_used) and not each.field]
    notes = [f"These columns are not used: {', '.join(unused)}."] if unused else []
    if any(header.headings) and not any(map(meaning_of, header.headings)):
        notes.append(f"Row {header.row} is read as the header, and not as a book.")
    notes += (
        f"The column “{each.name}” may say that a book is not for sale, but it is ignored." for each in header.overruled
    )
    if header.layout.is_foreign and "price" in header.columns and "currency" not in header.columns:
        notes.append(f"The file does not name its currency, so the prices are read as {shop_currency().name}.")
    return notes


def _sources(header: Header, options: Mapping[str, Iterable[str]], defaults: Mapping[str, str]) -> dict[str, str]:
    """Says where each field's values came from. `options` has the sources that `Variants` found, by role."""
    sources: defaultdict[str, list[str]] = defaultdict(list)
    for role, columns in header.columns.items():
        sources[field_of(role)] += [column.name for column in columns]
    for role, headings in options.items():
        sources[field_of(role)] += headings
    for column, meanings in header.values.items():
        for value, meaning in meanings.items():
            if meaning != FOR_SALE:
                field = "condition" if meaning == USED else "status"
                sources[field].append(f"“{value}” in {column.name} is {meaning}")
    for field, text in defaults.items():
        sources[field].append(f"default “{text}”")
    return {field: ", ".join(sources[field]) for field in (*FIELDS, "currency") if sources[field]}
