"""Decides which columns of a table provide each field, and asks wherever the choice would be a guess."""

import re
from collections.abc import Collection, Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from bookstore.shop.book_lists.cells import FileTable, Row, is_empty
from bookstore.shop.book_lists.choices import QUANTITIES, Choices
from bookstore.shop.book_lists.columns import (
    COLUMNS_MAX,
    Column,
    Header,
    have_different_isbns,
    identifies_rows,
    isbn_columns,
    layout_columns,
    meaning_of_column,
    named_column,
    suggestions,
    system_columns,
    values_of,
)
from bookstore.shop.book_lists.count_columns import is_recount, may_be_counts
from bookstore.shop.book_lists.currencies import foreign_currency, shop_currency
from bookstore.shop.book_lists.headings import Fit, Meaning, currency_of, meaning_of, names_own_number
from bookstore.shop.book_lists.layouts import (
    DATA,
    FIELDS,
    IDENTIFIERS,
    TITLE_PARTS,
    ExportLayout,
    field_of,
    find_layout,
    is_listed,
)
from bookstore.shop.book_lists.questions import Answer, Ask, Question, quoted
from bookstore.shop.book_lists.remarks import is_for_remarks
from bookstore.shop.book_lists.statuses import status_question, status_role, with_unused_statuses

# Each of these fields merges the values of all its columns. Any other field uses its first non-empty column.
_COMBINED: Final = frozenset({"author", "isbn", "subjects", "status", "currency"})
# If two columns fit one of these roles equally well, the user must choose. For any other role, the column with the more
# common heading wins.
_UNIQUE: Final = frozenset({"title", "price", "copies", "received"})
# A list with one of these fields is a catalogue, and not just a list of counts.
_OF_A_CATALOGUE: Final = frozenset({"price", "year", "subjects", "description", "publisher"})
_NOTHING: Final = re.compile(r"[-0.,%€£$¥ ]+")
_RARE_SEPARATORS: Final = "#~^§¦*:"
_ROWS_EXAMINED: Final = 20

_Found = Sequence[tuple[Meaning, Column]]


class _Decided(msgspec.Struct, frozen=True):
    """The owner's choices, with each name resolved to a column of this table."""

    by_role: dict[str, list[Column]]
    ignored: set[Column]
    by_values: dict[Column, Mapping[str, str]]
    # No column is detected for these fields.
    settled_fields: set[str]

    @property
    def without_role(self) -> set[Column]:
        return {*self.ignored, *self.by_values}

    @property
    def all_columns(self) -> set[Column]:
        return self.without_role.union(*self.by_role.values())


def apply_choices(table: FileTable, row: int, headings: Sequence[str], choices: Choices, ask: Ask) -> Header:
    """Returns the header, in which the owner's choices override what the headings suggest."""
    layout = find_layout(headings)
    body = table.rows[row:]
    decided = _resolve(choices, headings, body, ask)
    detected = _detect_columns(layout, headings, body, decided, ask, defaulted=choices.defaults.keys())
    header = Header(
        row=row,
        headings=headings,
        columns=_combine(detected, decided.by_role),
        layout=layout,
        # If the owner takes the status from a column of notes, the other texts in that column are ignored.
        ignored=decided.ignored.union(decided.by_role.get("remarks", ())),
        values=decided.by_values,
    )
    _ask_about_foreign_prices(header, ask)
    if "isbn" not in decided.settled_fields:
        header = _with_isbns(header, body, ask)
    header = _with_identifier(header, body, ask)
    if "copies" not in decided.settled_fields and "received" not in header.columns:
        header = _with_numbers(header, body, choices, ask)
    return with_unused_statuses(header, body, choices.columns, ask)


def _resolve(choices: Choices, headings: Sequence[str], body: Sequence[Row], ask: Ask) -> _Decided:
    by_role = _chosen_columns(headings, choices.columns, body, ask)
    settled_fields = set(choices.columns)
    if by_role.keys() & QUANTITIES:
        # A row states either the total stock or a delivery, so choosing a column for one settles both.
        settled_fields |= QUANTITIES
    return _Decided(
        by_role=by_role,
        ignored={named_column(headings, name) for name in choices.ignored},
        by_values={named_column(headings, name): meanings for name, meanings in choices.values.items()},
        settled_fields=settled_fields,
    )


def _detect_columns(
    layout: ExportLayout,
    headings: Sequence[str],
    body: Sequence[Row],
    decided: _Decided,
    ask: Ask,
    *,
    defaulted: Collection[str],
) -> dict[str, list[Column]]:
    """Finds columns for the roles that the owner has left open: first from the layout, and then from the headings."""
    place = _place(layout, headings, decided, body, ask)
    of_layout = layout_columns(layout, headings, place)
    columns = _not_overruled(of_layout, decided)

    # Ignored notes stay candidates. Otherwise a book whose note is just "sold" would go on sale.
    ignored_notes = {column for column in decided.ignored if is_for_remarks(column.name)}
    taken = (decided.all_columns - ignored_notes).union(*of_layout.values())
    candidates = _candidates(headings, body, layout, taken)
    has_delivery = any(values_of(column, body) for _, column in candidates.get("received", ()))
    for role, found in candidates.items():
        # Choosing the column of the titles says nothing about their other parts.
        if (role if role in TITLE_PARTS else field_of(role)) not in decided.settled_fields:
            is_optional = role in defaulted or (role == "copies" and has_delivery)
            columns[role] = _choose(role, columns.get(role, []), found, body, ask, is_optional=is_optional)

    if not (columns.get("title") or "title" in decided.by_role):
        # A volume or a subtitle alone identifies no book.
        columns = {role: found for role, found in columns.items() if role not in TITLE_PARTS}
    if "on_hand" in columns:
        # An export's On hand column has its own role only beside another total. On its own, it is the total.
        role = "on_hand" if columns.get("copies") else "copies"
        columns[role] = columns.pop("on_hand")
    if columns.get("price") and "currency" not in columns:
        currency = _unnamed_currency(columns["price"][0], headings, body)
        columns["currency"] = list(currency - decided.without_role)
    return columns


def _not_overruled(of_layout: Mapping[str, list[Column]], decided: _Decided) -> dict[str, list[Column]]:
    """Returns the layout's columns, without those that conflict with the owner's choices."""
    remaining = {}
    for role, columns in of_layout.items():
        # A role that is not itself a field may share a column that the owner has chosen for a field.
        taken = decided.all_columns if role in FIELDS else decided.without_role
        free = [column for column in columns if column not in taken]
        if free and field_of(role) not in decided.settled_fields:
            remaining[role] = free
    return remaining


def _combine(detected: Mapping[str, list[Column]], chosen: Mapping[str, list[Column]]) -> dict[str, list[Column]]:
    """Returns the roles that have columns. The chosen columns win over the detected ones."""
    detected = dict(detected)
    chosen = dict(chosen)
    if "first_name" in chosen and not detected.get("last_name"):
        # Beside a column of first names, the author's column holds the last names.
        detected["last_name"] = chosen.pop("author", []) or detected.pop("author", [])
    return {role: columns for role, columns in (detected | chosen).items() if columns}


def _ask_about_foreign_prices(header: Header, ask: Ask) -> None:
    for column in header.columns_of("price", "sale_price"):
        objection = _foreign(column)
        if objection:
            ask(Question("price", objection))


def _candidates(
    headings: Sequence[str], body: Sequence[Row], layout: ExportLayout, taken: Collection[Column]
) -> dict[str, list[tuple[Meaning, Column]]]:
    """Groups the unassigned columns by the role that each column could have."""
    candidates: dict[str, list[tuple[Meaning, Column]]] = {}
    for index, name in enumerate(headings):
        column = Column(index, name)
        if column not in taken and not layout.ignores(name) and (meaning := meaning_of_column(column, body)):
            candidates.setdefault(meaning.role, []).append((meaning, column))
    return candidates


def _chosen_columns(
    headings: Sequence[str], chosen: Mapping[str, str], body: Sequence[Row], ask: Ask
) -> dict[str, list[Column]]:
    columns = {}
    for field, name in chosen.items():
        if name:
            column = named_column(headings, name)
            if headings.count(name) > 1:
                same = [Column(at, name) for at, heading in enumerate(headings) if heading == name]
                ask(Question(field, f"several columns are called “{name}”", suggestions(field, same, body)))
            # The heading matters even if the user chose the column: it determines whether "yes" means sold or for sale,
            # and whether a code must be an ISBN.
            meaning = meaning_of(column.name)
            role = meaning.role if meaning and field_of(meaning.role) == field else field
            columns[status_role(column.name) if field == "status" else role] = [column]
    return columns


def _place(layout: ExportLayout, headings: Sequence[str], decided: _Decided, body: Sequence[Row], ask: Ask) -> str:
    """Returns which of the layout's stock locations to import, or "" if there is none."""
    if not layout.places:
        return ""
    prefix = f"{layout.places} "
    stocks = [Column(index, name) for index, name in enumerate(headings) if name.casefold().startswith(prefix)]
    places = [column.name[len(prefix) :] for column in stocks]
    if len(places) < 2:
        return places[0] if places else ""
    if "copies" in decided.settled_fields:
        quantities = decided.by_role.get("copies", []) + decided.by_role.get("received", [])
    else:
        stocks = [column for column in stocks if values_of(column, body)] or stocks
        ask(Question("copies", f"the file has stock for several locations ({', '.join(places)})", stocks))
        quantities = stocks[:1]
    named = [place for place in places if any(column.name.endswith(place) for column in quantities)]
    return max(named, key=len, default="")


def _choose(
    role: str, known: list[Column], found: _Found, body: Sequence[Row], ask: Ask, *, is_optional: bool
) -> list[Column]:
    """Returns the role's columns, and asks if they are in doubt. `known` are the layout's, and compete with `found`."""
    clear = _clear_columns(role, known, found, body)
    doubtful = _doubtful_columns(found, body, with_related=not (clear or is_optional))
    foreign = [column for column in doubtful if role == "price" and _foreign(column)]
    doubtful = [column for column in doubtful if column not in foreign]

    reasons = []
    if role in _UNIQUE and len(clear) > 1:
        reasons.append(f"the columns {quoted(clear)} both look like the {role}")
    if doubtful:
        doubtful = suggestions(role, doubtful, body) or doubtful
        verb = "change" if clear else "not hold"
        reasons.append(f"{quoted(doubtful)} may {verb} the {role}")
    reasons += [_foreign(column) for column in foreign]

    if not reasons:
        layout_wins = known and field_of(role) not in _COMBINED and clear[0] in known
        return known if layout_wins else clear
    if role == "status":
        # Choosing a doubtful status keeps the other statuses, so no book goes on sale by mistake.
        ask(status_question(reasons[0], doubtful, {role: clear}))
        return clear
    field = "copies" if role in QUANTITIES else role
    offered = suggestions(role, clear, body) + suggestions(role, doubtful, body)
    ask(Question(field, reason="; ".join(reasons), columns=offered))
    return offered[:1]


def _clear_columns(role: str, known: list[Column], found: _Found, body: Sequence[Row]) -> list[Column]:
    """Returns the columns that clearly fit the role: all of them for a combined field, and otherwise the best."""
    if field_of(role) in _COMBINED:
        fitting = [column for meaning, column in found if meaning.fit < Fit.UNCLEAR]
        return sorted(known + fitting, key=lambda column: column.index)
    if known:
        first_filled = next((column for column in known if values_of(column, body)), known[0])
        found = [(Meaning(role, rank=-1), first_filled), *found]
    return _best(role, found, body)


def _doubtful_columns(found: _Found, body: Sequence[Row], *, with_related: bool) -> list[Column]:
    """Returns the columns with data whose headings have an unknown qualifier.

    `with_related` adds related values, such as "Net price". They matter if a required field has nothing better.
    """
    fits = (Fit.UNCLEAR, Fit.OTHER) if with_related else (Fit.UNCLEAR,)
    columns = [column for meaning, column in found if meaning.fit in fits]
    return [column for column in columns if not all(map(_NOTHING.fullmatch, values_of(column, body)))]


def _best(role: str, found: _Found, body: Sequence[Row]) -> list[Column]:
    """Returns several columns if they fit a unique role equally well."""
    usable = [(meaning, column) for meaning, column in found if meaning.fit < Fit.UNCLEAR]
    usable.sort(key=lambda each: (each[0].fit, each[0].rank))
    if role not in _UNIQUE or len(usable) < 2:
        return [column for _, column in usable[:1]]
    filled = [(meaning, column) for meaning, column in usable if values_of(column, body)] or usable[:1]
    best_meaning, _ = filled[0]
    best = [column for meaning, column in filled if meaning.fit == best_meaning.fit]
    words = DATA.qualifiers.get(role)
    if words and any(is_listed(column.name, words.preferred) for column in best):
        return [column for column in best if not is_listed(column.name, words.superseded)]
    return best


def _with_isbns(header: Header, body: Sequence[Row], ask: Ask) -> Header:
    """Finds the ISBNs by their values if no heading names them. Asks if they may be of other books or editions."""
    named = header.columns_of("isbn", "barcode")
    of_system = system_columns(header.layout, header.headings)
    unknown = [column for column in header.unused()[:COLUMNS_MAX] if not header.layout.ignores(column.name)]
    unknown = [column for column in unknown if column.index not in of_system or names_own_number(column.name)]
    by_values = [] if isbn_columns(named, body) else isbn_columns(unknown, body)
    rivals = named + by_values
    if have_different_isbns(rivals, body):
        ask(Question("isbn", f"the columns {quoted(rivals)} have different ISBNs", rivals))
        others = {role: columns for role, columns in header.columns.items() if role not in ("isbn", "barcode")}
        return replace(header, columns={**others, "isbn": rivals[:1]})
    doubtful = [
        column
        for column in isbn_columns(rivals, body)
        if column.index not in of_system and not names_own_number(header.headings[column.index])
    ]
    is_only_identifier = IDENTIFIERS.isdisjoint(map(field_of, header.columns))
    if by_values and not is_only_identifier and ("isbn" in header.columns or not identifies_rows(by_values[0], body)):
        doubtful = doubtful or by_values
    if doubtful:
        offered = sorted(isbn_columns(rivals, body), key=doubtful.__contains__)
        ask(Question("isbn", f"the ISBNs in {quoted(doubtful)} may be those of other books", offered))
    if not by_values:
        return header
    return replace(header, columns={**header.columns, "isbn": header.columns_of("isbn") + by_values})


def _with_identifier(header: Header, body: Sequence[Row], ask: Ask) -> Header:
    """Asks for the titles if no column identifies the books."""
    if IDENTIFIERS.intersection(map(field_of, header.columns)):
        return header
    reason = "no header row names a column of titles, ISBNs or SKUs"
    if len(header.headings) == 1 or _has_other_separator(body):
        reason += ". If the file should have several columns, save it with commas, semicolons or tabs as the separator"
    titles = suggestions("title", header.unused(), body)[:3]
    ask(Question("title", reason, titles, others=()))
    return replace(header, columns={**header.columns, "title": titles[:1]}) if titles else header


def _has_other_separator(body: Sequence[Row]) -> bool:
    """True for rows such as "Kelp#Ann Reed#9,50", which have been split at the wrong sign."""
    lines = ["".join(map(str, row)) for row in body[:_ROWS_EXAMINED] if not is_empty(row)]
    return any(all(line.count(sign) > 1 for line in lines) for sign in _RARE_SEPARATORS)


def _with_numbers(header: Header, body: Sequence[Row], choices: Choices, ask: Ask) -> Header:
    """Asks about the unknown columns that may hold the copies, judging by their values."""
    named = (meaning.role for meaning in map(meaning_of, header.headings) if meaning)
    fields = {*map(field_of, (*header.columns, *named)), *choices.columns}
    copies = header.columns.get("copies", ())
    is_bare = len(fields) < 2 and not choices.defaults
    if not copies and any(header.headings) and not is_bare:
        return header
    numbers = [each for each in header.unused() if not header.layout.ignores(each.name) and may_be_counts(each, body)]
    if copies and not _OF_A_CATALOGUE.isdisjoint({*fields, *choices.defaults}):
        # A catalogue has many other numbers, such as weights and ratings.
        numbers = [column for column in numbers if is_recount(column, copies[0], body)]
    if numbers:
        reason = f"the whole numbers in {quoted(numbers)} may be the copies"
        if copies:
            reason += f", instead of {quoted(copies[:1])}"
        ask(Question("copies", reason, [*copies, *numbers], is_guess=bool(copies)))
        return replace(header, columns={**header.columns, "copies": copies or numbers[:1]})
    if is_bare and header.columns:
        scans = Answer("add one copy for each row", defaults={"received": "1"})
        prices = suggestions("price", header.unused(), body)
        reason = "no header names a column of quantities or prices"
        ask(Question("price" if prices else "copies", reason, prices, others=[scans]))
    return header


def _unnamed_currency(price: Column, headings: Sequence[str], body: Sequence[Row]) -> set[Column]:
    """Returns the column after the price, if it has a foreign currency under a vague heading such as "Unit"."""
    index = price.index + 1
    if index < len(headings) and is_listed(headings[index] or "unit", "unit, einheit, unite"):
        column = Column(index, headings[index] or f"#{index + 1}")
        if any(foreign_currency(value) == value for value in values_of(column, body)):
            return {column}
    return set()


def _foreign(column: Column) -> str:
    """Returns the objection to a price column in another currency, or ""."""
    other = currency_of(column.name)
    if not other:
        return ""
    return f"the shop's prices are in {shop_currency().name}, not in {other}, so convert “{column.name}” first"
