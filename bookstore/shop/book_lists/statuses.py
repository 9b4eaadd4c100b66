"""Finds the columns that are not read as a status, but may say whether a book is for sale."""

from collections.abc import Collection, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from bookstore.shop.book_lists.cells import Row
from bookstore.shop.book_lists.columns import (
    VALUES_MAX,
    Column,
    Header,
    layout_columns,
    meaning_of_column,
    texts_of,
    values_of,
)
from bookstore.shop.book_lists.headings import Fit, Meaning, has_phrase, meaning_of, words_of
from bookstore.shop.book_lists.layouts import DATA, field_of, status_of
from bookstore.shop.book_lists.questions import Answer, Ask, Question, refuse
from bookstore.shop.book_lists.remarks import is_withdrawing, may_withdraw
from bookstore.shop.book_lists.texts import shown

_EXAMPLES_MAX: Final = 5


def with_unused_statuses(header: Header, body: Sequence[Row], chosen: Mapping[str, str], ask: Ask = refuse) -> Header:
    """Asks if an unused column may withdraw a book, unless the user chose the status.

    A user can choose only one column. Choosing one that was in doubt therefore keeps the other statuses, except for
    an unknown column of "yes" and "no", which can be about anything.
    """
    found = {column: value for column in header.unused() if (value := _withdrawing_value(column, body, header))}
    if not found:
        return header
    if "status" not in chosen:
        names = " and ".join(f"“{value}” in the column “{column.name}”" for column, value in found.items())
        ask(status_question(f"{names} may mean that a book is not for sale", list(found)[:1], header.columns))
        return header
    name = chosen["status"]
    if not name or _is_recognised(name, meaning_of(name), header):
        return replace(header, overruled=list(found))
    columns = dict(header.columns)
    for column, value in found.items():
        if status_of(value) == "not for sale" or _is_recognised(column.name, meaning_of_column(column, body), header):
            role = status_role(column.name)
            columns[role] = [*columns.get(role, ()), column]
    return replace(header, columns=columns)


def ask_about_attributes(header: Header, body: Sequence[Row], chosen: Collection[str], ask: Ask) -> None:
    """Asks about a shelf or a condition such as "sold 3 May". `chosen` holds the fields chosen for this file."""
    if "id" in header.columns:
        # The attributes in an export were entered in this shop.
        return
    for field in ("location", "condition"):
        for column in header.columns_of(field):
            doubtful = sorted(
                each for each in values_of(column, body) if may_withdraw(each) and not is_withdrawing(each)
            )
            if doubtful and field not in chosen:
                examples = " and ".join(f"“{shown(value)}”" for value in doubtful[:_EXAMPLES_MAX])
                reason = (
                    f"{examples} in the column “{column.name}” may mean that a book is not for sale. "
                    "If it does, write only “sold” or “reserved” in that cell"
                )
                ask(Question(field, reason, [column], others=()))


def status_question(reason: str, doubtful: Sequence[Column], columns: Mapping[str, Sequence[Column]]) -> Question:
    """The user declines the doubtful columns by choosing a clear one, whose withdrawn books thus stay off sale."""
    known = [each.name for role in ("status", "withdrawn") for each in columns.get(role, ())]
    others = [Answer(f"go by “{known[0]}” alone", columns={"status": known[0]})] if known else None
    return Question("status", reason, doubtful, others=others, is_guess=True)


def status_role(heading: str) -> str:
    """Returns the role in which a column gives a status. The role determines what "yes" means."""
    if role := _clear_role(heading):
        return role
    words = words_of(heading)
    is_negated = has_phrase(words, DATA.flags.negating)
    return "withdrawn" if has_phrase(words, DATA.flags.withdrawing) != is_negated else "status"


def _is_recognised(heading: str, meaning: Meaning | None, header: Header) -> bool:
    return bool(meaning and meaning.fit < Fit.UNCLEAR) or "status" in layout_columns(header.layout, [heading])


def _clear_role(heading: str) -> str:
    meaning = meaning_of(heading)
    return meaning.role if meaning and field_of(meaning.role) == "status" and meaning.fit < Fit.UNCLEAR else ""


def _withdrawing_value(column: Column, body: Sequence[Row], header: Header) -> str:
    """Returns a value that would withdraw a book if the column is a status, or ""."""
    values = values_of(column, body) - {column.name}
    if not 0 < len(values) <= VALUES_MAX or header.layout.ignores(column.name):
        return ""
    words, role = words_of(column.name), status_role(column.name)
    if role == "remarks" or has_phrase(words, DATA.qualifiers["status"].unrelated):
        return ""
    statuses = {value: status_of(value) for value in sorted(values)}
    if 2 * sum(map(bool, statuses.values())) < len(statuses):
        return ""
    is_hinted = has_phrase(words, f"{DATA.flags.offering}, {DATA.flags.withdrawing}")
    is_flag = (is_hinted or _clear_role(column.name)) and all(statuses.values()) and role in ("status", "withdrawn")
    for value, status in statuses.items():
        if is_flag and status == ("yes" if role == "withdrawn" else "no"):
            return value
        # On its own, "D" is more likely to be a grade, and -1 a difference in a stocktake.
        if status == "not for sale" and (is_flag or len(value) > 2 or (value == "-1" and _is_mostly_one(column, body))):
            return value
    return ""


def _is_mostly_one(column: Column, body: Sequence[Row]) -> bool:
    cells = list(filter(None, texts_of(column, body)))
    return set(cells) <= {"1", "0", "-1"} and 2 * cells.count("1") >= len(cells)
