"""Decides which columns of a table provide each field, and refuses the table if the choice would be a guess."""

import re
from collections.abc import Collection, Mapping, Sequence
from typing import Final

from bookstore.shop.book_lists.cells import FileTable, Row
from bookstore.shop.book_lists.columns import (
    Column,
    Header,
    find_heading,
    layout_columns,
    meaning_of_column,
    suggestion,
    values_of,
)
from bookstore.shop.book_lists.currencies import foreign_currency, shop_currency
from bookstore.shop.book_lists.headings import Fit, Meaning, currency_of, meaning_of
from bookstore.shop.book_lists.layouts import (
    DATA,
    FIELDS,
    Layout,
    field_of,
    find_layout,
    is_listed,
)
from bookstore.shop.book_lists.statuses import status_role, with_unused_statuses
from bookstore.shop.errors import InvalidInputError

# Each of these fields merges the values of all its columns. Any other field uses its first non-empty column.
_COMBINED: Final = frozenset({"author", "isbn", "subjects", "status", "currency"})
# If two columns fit one of these roles equally well, the user must choose. For any other role, the column with the more
# common heading wins.
_UNIQUE: Final = frozenset({"title", "price", "copies", "received"})
_QUANTITIES: Final = frozenset({"copies", "received"})
_NOTHING: Final = re.compile(r"[-0.,%€£$¥ ]+")


def assign_columns(
    table: FileTable, row: int, headings: Sequence[str], chosen: Mapping[str, str], defaulted: Collection[str]
) -> Header:
    """`chosen` maps fields to the headings that the user chose for them. Raises InvalidInputError."""
    layout, body = find_layout(headings), table.rows[row:]
    explicit = _chosen_columns(headings, chosen, body)
    taken = {column for each in explicit.values() for column in each}
    # A row states either the total stock or a delivery. If the user chose a column for one, do not detect the other.
    settled = {*chosen, *(_QUANTITIES if explicit.keys() & _QUANTITIES else ())}
    known = layout_columns(layout, headings, _place(layout, headings, chosen, explicit, body))
    columns = {
        role: free
        for role, each in known.items()
        if field_of(role) not in settled and (free := [one for one in each if one not in taken or role not in FIELDS])
    }
    candidates = _candidates(headings, body, layout, taken.union(*known.values()))
    has_delivery = any(values_of(column, body) for _, column in candidates.get("received", ()))
    for role, found in candidates.items():
        if field_of(role) in settled:
            continue
        if role not in columns:
            _check_doubts(role, found, body, is_optional=role in defaulted or (role == "copies" and has_delivery))
        if field_of(role) in _COMBINED:
            clear = [column for meaning, column in found if meaning.fit < Fit.UNCLEAR]
            columns[role] = sorted([*columns.get(role, ()), *clear], key=lambda column: column.index)
        elif role not in columns:
            columns[role] = _best(role, found, body)
    if "on_hand" in columns:
        # An export's On hand column has its own role only beside another total. On its own, it is the total.
        columns["on_hand" if columns.get("copies") else "copies"] = columns.pop("on_hand")
    if "price" in columns and "price" not in chosen and "currency" not in columns:
        columns["currency"] = _unnamed_currency(columns["price"][0], headings, body)
    header = Header(row, headings, {role: each for role, each in (columns | explicit).items() if each}, layout)
    for column in (*header.columns.get("price", ()), *header.columns.get("sale_price", ())):
        _check_currency(column)
    return with_unused_statuses(header, body, chosen)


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


def _chosen_columns(headings: Sequence[str], chosen: Mapping[str, str], body: Sequence[Row]) -> dict[str, list[Column]]:
    columns = {}
    for field, name in chosen.items():
        if (index := find_heading(headings, name)) is not None:
            column = Column(index, headings[index] or name)
            if headings.count(name) > 1:
                same = [Column(at, name) for at, heading in enumerate(headings) if heading == name]
                raise _question(f"several columns are called “{name}”: choose one by position", field, same, body)
            # The heading matters even if the user chose the column: it determines whether "yes" means sold or for sale,
            # and whether a code must be an ISBN.
            meaning = meaning_of(column.name)
            role = meaning.role if meaning and field_of(meaning.role) == field else field
            columns[status_role(column.name) if field == "status" else role] = [column]
    return columns


def _place(
    layout: Layout,
    headings: Sequence[str],
    chosen: Mapping[str, str],
    explicit: Mapping[str, Sequence[Column]],
    body: Sequence[Row],
) -> str:
    """Returns the stock location to import, if the layout has separate columns for each location."""
    prefix = f"{layout.places} "
    stocks = [Column(*each) for each in enumerate(headings) if layout.places and each[1].casefold().startswith(prefix)]
    places = [column.name[len(prefix) :] for column in stocks]
    if len(places) < 2:
        return "".join(places)
    if "copies" not in chosen:
        raise _question(
            f"the file has stock for several locations ({', '.join(places)}): choose one", "copies", stocks, body
        )
    names = [column.name for column in explicit.get("copies", ())]
    return max((place for place in places for name in names if name.endswith(place)), key=len, default="")


def _check_doubts(
    role: str, found: Sequence[tuple[Meaning, Column]], body: Sequence[Row], *, is_optional: bool
) -> None:
    """Refuses a column whose heading has an unknown qualifier.

    Also refuses the table if the best column for a required field holds only a related value, such as "Net price".
    """
    clear = [column for meaning, column in found if meaning.fit < Fit.UNCLEAR]
    for meaning, column in sorted(found, key=lambda each: each[0].fit):
        is_doubtful = meaning.fit == Fit.UNCLEAR or (meaning.fit == Fit.OTHER and not clear and not is_optional)
        if not is_doubtful or all(map(_NOTHING.fullmatch, values_of(column, body))):
            continue
        if role == "price" and not clear:
            _check_currency(column)
        if clear:
            text = f"the column “{column.name}” may change the {role}: choose the column to use"
            # Choosing a doubtful status keeps the other statuses, so no book goes on sale by mistake.
            raise _question(text, role, clear if role != "status" and suggestion(role, clear, body) else [column], body)
        delivery = f', received="{column.name}" if it is a delivery' if role == "copies" else ""
        choice = f'{role}="{column.name}" if it does{delivery}'
        raise InvalidInputError(
            f"the column “{column.name}” may not hold the {role} for the shop: choose "
            f'{choice if suggestion(role, [column], body) else "the column that does"}, or {role}="" to ignore it',
            argument="column",
        )


def _best(role: str, found: Sequence[tuple[Meaning, Column]], body: Sequence[Row]) -> list[Column]:
    usable = [(meaning, column) for meaning, column in found if meaning.fit < Fit.UNCLEAR]
    usable.sort(key=lambda each: (each[0].fit, each[0].rank))
    if role not in _UNIQUE or len(usable) < 2:
        return [column for _, column in usable[:1]]
    filled = [(meaning, column) for meaning, column in usable if values_of(column, body)] or usable[:1]
    best = [column for meaning, column in filled if meaning.fit == filled[0][0].fit]
    if (words := DATA.qualifiers.get(role)) and any(is_listed(column.name, words.preferred) for column in best):
        best = [column for column in best if not is_listed(column.name, words.superseded)]
    if len(best) > 1:
        text = f"the columns “{best[0].name}” and “{best[1].name}” both look like the {role}: choose one"
        raise _question(text, role, best, body)
    return best


def _unnamed_currency(price: Column, headings: Sequence[str], body: Sequence[Row]) -> list[Column]:
    """Looks for a foreign currency in the column after the price, under a vague heading such as "Unit".

    Returns a list with that column, or an empty list.
    """
    index = price.index + 1
    if index < len(headings) and is_listed(headings[index] or "unit", "unit, einheit, unite"):
        column = Column(index, headings[index] or f"#{index + 1}")
        if any(foreign_currency(value) == value for value in values_of(column, body)):
            return [column]
    return []


def _check_currency(column: Column) -> None:
    if currency := currency_of(column.name):
        raise InvalidInputError(
            f"{column.name}: the shop's prices are in {shop_currency().name}, not in {currency}. Convert the prices, "
            'or choose price="" to import the file without them',
            argument="column",
        )


def _question(text: str, field: str, columns: Sequence[Column], body: Sequence[Row]) -> InvalidInputError:
    """Gives one of the columns as an example, if its values suit the field."""
    if column := suggestion(field, columns, body):
        name = column.name if sum(each.name == column.name for each in columns) == 1 else f"#{column.index + 1}"
        text += f', as in {field}="{name}"'
    return InvalidInputError(text, argument="column")
