"""Decides which columns of a table provide each field, and asks wherever the choice would be a guess."""

import re
from collections.abc import Collection, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from bookstore.shop.book_lists.cells import FileTable, Row
from bookstore.shop.book_lists.choices import QUANTITIES, Choices
from bookstore.shop.book_lists.columns import (
    Column,
    Header,
    isbn_column,
    layout_columns,
    meaning_of_column,
    named_column,
    suggestions,
    values_of,
)
from bookstore.shop.book_lists.counts import is_recount, may_be_counts
from bookstore.shop.book_lists.currencies import foreign_currency, shop_currency
from bookstore.shop.book_lists.headings import Fit, Meaning, currency_of, meaning_of
from bookstore.shop.book_lists.layouts import DATA, FIELDS, IDENTIFIERS, Layout, field_of, find_layout, is_listed
from bookstore.shop.book_lists.questions import Answer, Ask, Question, quoted, refuse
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

_Found = Sequence[tuple[Meaning, Column]]


def assign_columns(
    table: FileTable,
    row: int,
    headings: Sequence[str],
    chosen: Mapping[str, str],
    defaulted: Collection[str],
    *,
    ask: Ask = refuse,
) -> Header:
    """The released form of `apply_choices`."""
    return apply_choices(table, row, headings, Choices(columns=chosen, defaults=dict.fromkeys(defaulted, "")), ask)


def apply_choices(table: FileTable, row: int, headings: Sequence[str], choices: Choices, ask: Ask) -> Header:
    """Returns the header, in which the owner's choices override what the headings suggest."""
    chosen, defaulted = choices.columns, choices.defaults.keys()
    layout, body = find_layout(headings), table.rows[row:]
    explicit = _chosen_columns(headings, chosen, body, ask)
    left_out = {named_column(headings, name) for name in choices.ignored}
    by_values = {named_column(headings, name): each for name, each in choices.values.items()}
    stated = {*left_out, *by_values}
    taken = stated.union(*explicit.values())
    # A row states either the total stock or a delivery. If the user chose a column for one, do not detect the other.
    settled = {*chosen, *(QUANTITIES if explicit.keys() & QUANTITIES else ())}
    quantities = [column.name for role in QUANTITIES for column in explicit.get(role, ())]
    place = _place(layout, headings, quantities if "copies" in settled else None, body, ask)
    known = layout_columns(layout, headings, place)
    columns = {
        role: free
        for role, each in known.items()
        if field_of(role) not in settled
        and (free := [one for one in each if one not in (taken if role in FIELDS else stated)])
    }
    # Ignoring notes must not put the books on sale whose note is just "sold".
    notes = {column for column in left_out if is_for_remarks(column.name)}
    candidates = _candidates(headings, body, layout, (taken - notes).union(*known.values()))
    has_delivery = any(values_of(column, body) for _, column in candidates.get("received", ()))
    for role, found in candidates.items():
        if field_of(role) not in settled:
            is_optional = role in defaulted or (role == "copies" and has_delivery)
            columns[role] = _choose(role, columns.get(role, []), found, body, ask, is_optional=is_optional)
    if "on_hand" in columns:
        # An export's On hand column has its own role only beside another total. On its own, it is the total.
        columns["on_hand" if columns.get("copies") else "copies"] = columns.pop("on_hand")
    if columns.get("price") and "currency" not in columns:
        columns["currency"] = list(_unnamed_currency(columns["price"][0], headings, body) - stated)
    if "first_name" in explicit and not columns.get("last_name"):
        # Beside the first names, the author's column holds the last names.
        columns["last_name"] = explicit.pop("author", []) or columns.pop("author", [])
    used = {role: each for role, each in (columns | explicit).items() if each}
    # To choose notes as the status is to ignore their other texts.
    left_out.update(explicit.get("remarks", ()))
    header = Header(row, headings, used, layout, ignored=left_out, values=by_values)
    for column in (*header.columns.get("price", ()), *header.columns.get("sale_price", ())):
        if objection := _foreign(column):
            ask(Question("price", objection))
    header = _with_identifier(header, body, chosen, ask)
    if "copies" not in settled and "received" not in header.columns:
        header = _with_numbers(header, body, choices, ask)
    return with_unused_statuses(header, body, chosen, ask)


def _candidates(
    headings: Sequence[str], body: Sequence[Row], layout: Layout, taken: Collection[Column]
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


def _place(layout: Layout, headings: Sequence[str], names: list[str] | None, body: Sequence[Row], ask: Ask) -> str:
    """Returns which of the layout's stock locations to import. `names` are the quantity columns, once chosen."""
    prefix = f"{layout.places} "
    stocks = [Column(*each) for each in enumerate(headings) if layout.places and each[1].casefold().startswith(prefix)]
    places = [column.name[len(prefix) :] for column in stocks]
    if len(places) < 2:
        return "".join(places)
    if names is None:
        stocks = [column for column in stocks if values_of(column, body)] or stocks
        ask(Question("copies", f"the file has stock for several locations ({', '.join(places)})", stocks))
        names = [stocks[0].name]
    return max((place for place in places for name in names if name.endswith(place)), key=len, default="")


def _choose(
    role: str, known: list[Column], found: _Found, body: Sequence[Row], ask: Ask, *, is_optional: bool
) -> list[Column]:
    """Returns the role's columns. `known` are those that the layout gives it, and they compete like any other.

    A heading with an unknown qualifier is a question. So is a related value, such as "Net price", if a required field
    has nothing better.
    """
    if field_of(role) in _COMBINED:
        clear = sorted([*known, *(each for meaning, each in found if meaning.fit < Fit.UNCLEAR)], key=lambda c: c.index)
    else:
        own = sorted(known, key=lambda column: not values_of(column, body))[:1]
        clear = _best(role, [*((Meaning(role, rank=-1), column) for column in own), *found], body)
    doubted = (Fit.UNCLEAR,) if clear or is_optional else (Fit.UNCLEAR, Fit.OTHER)
    doubtful = [
        column
        for meaning, column in found
        if meaning.fit in doubted and not all(map(_NOTHING.fullmatch, values_of(column, body)))
    ]
    reasons = [f"the columns {quoted(clear)} both look like the {role}"] if role in _UNIQUE and len(clear) > 1 else []
    foreign = {column: text for column in doubtful if role == "price" and (text := _foreign(column))}
    if doubtful := [column for column in doubtful if column not in foreign]:
        doubtful = suggestions(role, doubtful, body) or doubtful
        reasons.append(f"{quoted(doubtful)} may {'change' if clear else 'not hold'} the {role}")
    if not (reasons := [*reasons, *foreign.values()]):
        return known if known and field_of(role) not in _COMBINED and clear[0] in known else clear
    if role == "status":
        # Choosing a doubtful status keeps the other statuses, so no book goes on sale by mistake.
        ask(status_question(reasons[0], doubtful, {role: clear}))
        return clear
    offered = [*suggestions(role, clear, body), *suggestions(role, doubtful, body)]
    ask(Question("copies" if role in QUANTITIES else role, "; ".join(reasons), offered))
    return offered[:1]


def _best(role: str, found: _Found, body: Sequence[Row]) -> list[Column]:
    """Returns several columns if they fit a unique role equally well."""
    usable = [(meaning, column) for meaning, column in found if meaning.fit < Fit.UNCLEAR]
    usable.sort(key=lambda each: (each[0].fit, each[0].rank))
    if role not in _UNIQUE or len(usable) < 2:
        return [column for _, column in usable[:1]]
    filled = [(meaning, column) for meaning, column in usable if values_of(column, body)] or usable[:1]
    best = [column for meaning, column in filled if meaning.fit == filled[0][0].fit]
    if (words := DATA.qualifiers.get(role)) and any(is_listed(column.name, words.preferred) for column in best):
        return [column for column in best if not is_listed(column.name, words.superseded)]
    return best


def _with_identifier(header: Header, body: Sequence[Row], chosen: Mapping[str, str], ask: Ask) -> Header:
    """If no heading identifies the books, a column of ISBNs does, also beside a title that the user chose."""
    found = IDENTIFIERS.intersection(map(field_of, header.columns))
    needs_isbns = not found or (found <= chosen.keys() and "isbn" not in chosen)
    if needs_isbns and (column := isbn_column(header.unused(), body)):
        return replace(header, columns={**header.columns, "isbn": [column]})
    if found:
        return header
    titles = suggestions("title", header.unused(), body)[:3]
    ask(Question("title", "no header row names a column of titles, ISBNs or SKUs", titles, others=()))
    return replace(header, columns={**header.columns, "title": titles[:1]}) if titles else header


def _with_numbers(header: Header, body: Sequence[Row], choices: Choices, ask: Ask) -> Header:
    """Asks about the unknown columns that may hold the copies, judging by their values."""
    named = (meaning.role for meaning in map(meaning_of, header.headings) if meaning)
    fields = {*map(field_of, (*header.columns, *named)), *choices.columns}
    copies, is_bare = header.columns.get("copies", ()), len(fields) < 2 and not choices.defaults
    if not copies and any(header.headings) and not is_bare:
        return header
    numbers = [each for each in header.unused() if not header.layout.ignores(each.name) and may_be_counts(each, body)]
    if copies and not _OF_A_CATALOGUE.isdisjoint({*fields, *choices.defaults}):
        # A catalogue has many other numbers, such as weights and ratings.
        numbers = [column for column in numbers if is_recount(column, copies[0], body)]
    if numbers:
        reason = f"the whole numbers in {quoted(numbers)} may be the copies"
        reason = f"{reason}, instead of {quoted(copies[:1])}" if copies else reason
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
    return (
        other and f"the shop's prices are in {shop_currency().name}, not in {other}, so convert “{column.name}” first"
    )
