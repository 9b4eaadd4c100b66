"""Asks the questions about a book list in a terminal, or prints the options that answer them."""

import shlex
import sys
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from bookstore.cli.terminal import echo
from bookstore.shop.book_lists.choices import Choices
from bookstore.shop.book_lists.layouts import FIELDS, QUALIFYING
from bookstore.shop.book_lists.outline import OutlineColumn
from bookstore.shop.book_lists.questions import Question, still_open
from bookstore.shop.book_lists.rows import BookRows
from bookstore.shop.book_lists.value_meanings import VALUE_MEANINGS
from bookstore.shop.commands.book_arguments import VALUE_FLAGS

_COLUMN_ADVICE: Final = (
    "Read a column with --column FIELD=HEADER, or leave it out with --ignore HEADER. "
    f"Or give each of its values a meaning with {', '.join(VALUE_FLAGS.values())} HEADER=VALUE. "
    "--ignore-rest leaves out all unknown columns, unless one may say that a book is not for sale."
)


def as_options(rows: BookRows, *, with_counts: bool, is_strict: bool) -> Iterator[str]:
    """Yields the lines that describe all open questions."""
    for question in still_open(rows.questions, needs_meaning=with_counts):
        yield from _introduction(question, rows)
        for answer in question.answers(with_counts=with_counts):
            flags = [f"--column {field}={shlex.quote(name)}" for field, name in answer.columns.items()]
            flags += [f"--default {field}={value}" for field, value in answer.defaults.items()]
            flags += [f"--counts {answer.counts}"] if answer.counts else []
            flags += [f"--encoding {answer.encoding}"] if answer.encoding else []
            if answer.corrects is not None:
                flags.append(f"--corrects {answer.corrects}" if answer.corrects else "--new-delivery")
            flags += [f"--ignore {shlex.quote(name)}" for name in answer.ignored]
            yield f"    {' '.join(flags):<40}  {answer.effect}"
    if columns := rows.open_columns(is_strict=is_strict):
        yield from ("What do these columns mean?", *(f"  {_describe_column(each)}" for each in columns), _COLUMN_ADVICE)


def _describe_column(column: OutlineColumn) -> str:
    return ". ".join(filter(None, (f"“{column.name}” has: {column.listing}", column.news)))


def ask(rows: BookRows, *, with_counts: bool, is_strict: bool) -> Choices:
    choices = Choices()
    for question in still_open(rows.questions, needs_meaning=with_counts):
        answers = question.answers(with_counts=with_counts)
        if not answers:
            sys.exit(f"{question.explanation} Nothing was changed. Choose a column with --column.")
        numbered = {str(number): answer for number, answer in enumerate(answers, 1)}
        lines = (f"  {number}  {answer.effect}" for number, answer in numbered.items())
        echo("\n".join([*_introduction(question, rows), *lines]))
        choices = choices.updated(numbered[_prompt("Your answer", {number: number for number in numbered})])
    if columns := rows.open_columns(is_strict=is_strict):
        echo("What do these columns mean?")
        for column in columns:
            echo(f"  {_describe_column(column)}")
        echo(f"A column can be one of the fields {', '.join((*FIELDS, *QUALIFYING))}.")
    ignores_rest = False
    for column in columns:
        menu = {"i": "ignore", "r": "ignore the rest"} | (
            {"v": "not for sale or used"} if column.has_few_values else {}
        )
        if column.field and column.has_few_values:
            reply = "v"
        else:
            reply = "i" if ignores_rest else _prompt(f"“{column.name}”: type a field, or", menu, (*FIELDS, *QUALIFYING))
        ignores_rest |= reply == "r"
        if reply in ("i", "r"):
            choices = choices.updated(Choices(ignored=(column.name,)))
        else:
            choices = choices.updated(_ask_values(column) if reply == "v" else column.chosen_as(reply, rows.columns))
    return choices


def confirm(question: str) -> bool:
    return _prompt(question, {"y": "yes", "n": "no"}) == "y"


def _ask_values(column: OutlineColumn) -> Choices:
    menu = {meaning[0]: meaning for meaning in VALUE_MEANINGS}
    values = column.new_values if column.field else column.values
    meanings = {value: menu[_prompt(f"“{value or '(empty)'}” in “{column.name}” means", menu)] for value in values}
    return Choices(values={column.name: meanings})


def _introduction(question: Question, rows: BookRows) -> list[str]:
    examples = {column.name: column.example for column in rows.columns}
    lines = (f"  “{each.name}” has: {examples.get(each.name) or 'nothing'}" for each in question.columns)
    return [f"{question.prompt} {question.explanation}".rstrip(), *lines]


def _prompt(question: str, menu: Mapping[str, str], words: Sequence[str] = ()) -> str:
    """Returns a key of the menu, or one of the words. There is no default, so that a stray Enter settles nothing."""
    replies = {word: word for word in (*menu, *words)} | {text: key for key, text in menu.items()}
    offered = ", ".join(key if key == text else f"{key} = {text}" for key, text in menu.items())
    while True:
        try:
            if reply := replies.get(input(f"{question} [{offered}] ").strip().lower()):
                return reply
        except (EOFError, KeyboardInterrupt):
            sys.exit("\nNothing was changed.")
        echo("That is not one of the answers.")
