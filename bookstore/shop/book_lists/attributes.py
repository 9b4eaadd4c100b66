"""Reads the attributes that identify and describe a book from a record."""

from bookstore.shop.book_lists import former_titles, texts, titles
from bookstore.shop.book_lists.identifiers import ISBN_PREFIXES, NoIsbnError, read_barcode, read_isbn, read_sku
from bookstore.shop.book_lists.problems import CellError, RowProblem, TooLongError
from bookstore.shop.book_lists.records import Entry, RowRecord, column_names, parsed
from utils.domain import spelling


def title(record: RowRecord, *, may_shorten: bool) -> tuple[str, str]:
    """Returns the title, and the value for `BookRow.former_title`."""
    text = record.first("title", texts.name)
    if not text:
        return "", ""
    former = " ".join(record.text("former_title").split())
    volume = record.first("volume", texts.line) or ""
    subtitle = record.first("subtitle", texts.name) or ""
    if volume or subtitle:
        heading = record.cells["volume"][0][0].name if volume else ""
        former = former_titles.joined(former or text, volume, heading, subtitle)
        text = titles.joined(text, volume, heading, subtitle)
    text = _limited(record, "title", text, may_shorten=may_shorten or bool(subtitle))
    former = texts.shortened(spelling.line(former), texts.LENGTHS_MAX["title"])
    return text, "" if former == text else former


def title_parts(record: RowRecord) -> tuple[str, str]:
    """Returns the volume and the subtitle in a form for comparison. A title may lack them, if it was shortened."""
    return titles.plain_volume(record.text("volume")), spelling.key(record.text("subtitle"))


def author(record: RowRecord) -> str:
    if "author" not in record.cells and "last_name" in record.cells:
        parts = (record.first(role, texts.line, is_optional=True) or "" for role in ("first_name", "last_name"))
        record.cells["author"] = [(record.cells["last_name"][0][0], " ".join(parts))]
    return _limited(record, "author", ", ".join(dict.fromkeys(filter(None, record.each("author", texts.authors)))))


def identifier(record: RowRecord, role: str) -> str:
    """Returns the SKU or the book id. The value is never truncated, because it could then match the wrong book."""
    return _limited(record, role, record.first(role, read_sku), may_shorten=False)


def optional_text(record: RowRecord, role: str) -> str:
    parse = texts.paragraphs if role == "description" else texts.line
    return _limited(record, role, record.first(role, parse, is_optional=True))


def subjects(record: RowRecord) -> tuple[str, ...]:
    found = [subject for each in record.each("subjects", texts.subjects, is_optional=True) for subject in each]
    try:
        return texts.limited_subjects(found)
    except TooLongError as error:
        record.remark(record.cells["subjects"][-1], str(error), "The subjects that fit are kept")
        return tuple(error.kept)


def isbn(record: RowRecord) -> str:
    """Returns the ISBN from the record's ISBN and barcode columns, which must agree. Falls back to any other EAN."""
    found: dict[str, Entry] = {}
    flaws: list[tuple[Entry, CellError]] = []
    for role in ("isbn", "barcode"):
        parse = read_isbn if role == "isbn" or record.text("barcode_kind") == "ISBN" else read_barcode
        for entry in record.cells.get(role, ()):
            try:
                found.setdefault(parsed(entry[1], parse), entry)
            except CellError as error:
                flaws.append((entry, error))
    numbers = [number for number in found if number.startswith(ISBN_PREFIXES)] or list(found)
    if len(numbers) > 1:
        names = column_names([found[number] for number in numbers])
        record.problems.append(RowProblem(record.number, names, "are numbers of different books: correct one of them"))
    for entry, flaw in flaws:
        if numbers and numbers[0].startswith(ISBN_PREFIXES):
            record.remark(entry, "is not a valid ISBN", "The ISBN from the other column is used")
        elif isinstance(flaw, NoIsbnError) and record.cells.keys() & {"title", "sku", "id"}:
            record.remark(entry, str(flaw), "The value is left out")
        else:
            record.reject(entry, str(flaw))
    return numbers[0] if numbers else ""


def _limited(record: RowRecord, role: str, text: str | None, *, may_shorten: bool = True) -> str:
    try:
        return texts.limited(text or "", role)
    except TooLongError as error:
        if may_shorten:
            record.remark(record.cells[role][0], str(error), "The rest is left out")
        else:
            record.reject(record.cells[role][0], f"{error}: shorten it")
        return str(error.kept)
