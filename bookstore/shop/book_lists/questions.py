"""The questions that a book list leaves open, and the options that answer them."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from bookstore.errors import InvalidInputError
from bookstore.shop.book_lists.cells import GuessedEncoding
from bookstore.shop.book_lists.choices import Choices
from bookstore.shop.book_lists.columns import Column, Header, selector
from bookstore.shop.book_lists.count_columns import counts_of
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.book_lists.headings import is_certain, meaning_of
from bookstore.shop.book_lists.layouts import FIELDS, QUALIFYING
from bookstore.shop.book_lists.texts import shown


class _Wording(NamedTuple):
    """The text of a question, and the effects of its two kinds of answer."""

    prompt: str
    choose_column: str
    choose_none: str


_WORDING: Final = {
    "title": _Wording("Which column has the titles?", "take the titles from “{}”", "import no titles"),
    "isbn": _Wording("Which column has the ISBNs of your books?", "take the ISBNs from “{}”", "import no ISBNs"),
    "price": _Wording("Which prices do you sell at?", "sell at the prices in “{}”", "import no prices"),
    "copies": _Wording("What do the quantities mean?", "set the stock to “{}”", "import no quantities"),
    "status": _Wording("Which books are for sale?", "let “{}” take books off sale", "ignore this"),
    "location": _Wording("Are these books for sale?", "offer them, and read “{}” only as their shelf", ""),
    "condition": _Wording("Are these books for sale?", "offer them, and read “{}” only as their condition", ""),
    "delivery": _Wording("Does this list correct an earlier delivery?", "", ""),
    "encoding": _Wording("Are these words spelled correctly?", "", ""),
}
_ORDER: Final = dict.fromkeys(("encoding", "title", "copies", "price", *FIELDS, *QUALIFYING))
_TOTALS: Final = {
    Counts.ON_HAND: "take “{}” as a count of the copies on hand",
    Counts.AVAILABLE: "replace the available copies with “{}”",
}


class Answer(Choices, frozen=True):
    """The choices that settle a question. `effect` describes them with a verb phrase, such as "import no prices"."""

    effect: str


class Question(msgspec.Struct, frozen=True):
    """A doubt about a field, which the owner must settle. `columns` are those that may hold the field, best first."""

    field: str
    reason: str
    columns: Sequence[Column] = ()
    # A conditional question does not refuse the list. It is asked only while the meaning of the quantities is open.
    is_conditional: bool = False
    # If given, these answers take the place of the one that ignores the field.
    others: Sequence[Answer] | None = None
    may_add: bool = True
    # True if only a column's values raise the question. A strict reading drops it, and asks about every unknown column.
    is_guess: bool = False

    @property
    def prompt(self) -> str:
        return self._wording().prompt

    @property
    def explanation(self) -> str:
        return self.reason and f"{self.reason[0].upper()}{self.reason[1:]}."

    def answers(self, *, with_counts: bool = False) -> list[Answer]:
        """With `with_counts`, each answer that sets the stock also says whether it includes the committed copies."""
        answers: list[Answer] = []
        for column in self.columns:
            answers += self._answers(column.name, with_counts)
        if self.others is None:
            answers.append(Answer(self._wording().choose_none, columns={self.field: ""}))
        else:
            answers += self.others
        return [replace(answer, ignored=self._rivals_of(answer)) for answer in answers]

    def _rivals_of(self, answer: Answer) -> tuple[str, ...]:
        """Returns the columns that the answer rules out. One with an unknown heading may still hold another field."""
        if not answer.columns:
            return ()
        # A column of ISBNs is recognised by its values.
        recognised = [column.name for column in self.columns if meaning_of(column.name) or self.field == "isbn"]
        return tuple(name for name in recognised if name not in answer.names)

    def _answers(self, name: str, with_counts: bool) -> Iterator[Answer]:
        is_quantity = self.field == "copies"
        if is_quantity and self.may_add and (len(self.columns) == 1 or not (is_certain(name) or counts_of(name))):
            yield Answer(f"add “{name}” to the stock", columns={"received": name})
        if is_quantity and with_counts:
            # Choosing a column that is not in doubt would drop the columns that a layout reads together with it.
            columns = {} if self.is_conditional else {"copies": name}
            stated = counts_of(name)
            meanings = [stated] if stated else list(Counts)
            for counts in meanings:
                yield Answer(_TOTALS[counts].format(name), columns=columns, counts=counts)
        else:
            yield Answer(self._wording().choose_column.format(name), columns={self.field: name})

    def _wording(self) -> _Wording:
        generic = _Wording(f"Which column has the {self.field}?", "read “{}”", "read none")
        return _WORDING.get(self.field, generic)

    def __str__(self) -> str:
        choices = []
        for answer in self.answers():
            options = [f'{field}="{name}"' for field, name in answer.columns.items()]
            options += [f'the default {field}="{value}"' for field, value in answer.defaults.items()]
            if answer.corrects is not None:
                options.append(f'corrects="{answer.corrects}"')
            if answer.encoding:
                options.append(f'encoding="{answer.encoding}"')
            choices.append(f"{' and '.join(options)} to {answer.effect}")
        return f"{self.reason}: choose {', or '.join(choices) or 'a column'}"


# After asking, a reader goes on with the likeliest answer, so that it finds all the other questions too.
Ask = Callable[[Question], None]


def refuse(question: Question) -> None:
    """The `Ask` of a caller that stops at the first question."""
    if not question.is_conditional:
        raise InvalidInputError(str(question), argument="column")


def encoding_question(guess: GuessedEncoding) -> Question:
    """Only a person can tell whether the guess is right. chardet's confidence does not."""
    reason = (
        f"the file is not in Unicode, and {guess.name} gives: {', '.join(map(shown, guess.words))}. "
        "If a letter is wrong, save the file as UTF-8, or specify its encoding"
    )
    return Question("encoding", reason, others=[Answer("keep this spelling", encoding=guess.name)])


def merged(questions: Sequence[Question], header: Header) -> list[Question]:
    """Returns one question for each field, because one choice settles a field. Columns are named by their selectors."""
    found = []
    for field in _ORDER:
        about_field = [question for question in questions if question.field == field]
        if about_field:
            found.append(_as_one(about_field, header))
    return found


def _as_one(questions: Sequence[Question], header: Header) -> Question:
    indexes = []
    others = None
    for question in questions:
        indexes += [column.index for column in question.columns]
        if question.others is not None:
            others = question.others
    reasons = [question.reason for question in questions if question.reason]
    return replace(
        questions[0],
        reason="; ".join(dict.fromkeys(reasons)),
        columns=[Column(index, selector(header.headings, index)) for index in dict.fromkeys(indexes)],
        is_conditional=all(question.is_conditional for question in questions),
        others=others,
        may_add=all(question.may_add for question in questions),
    )


def still_open(questions: Sequence[Question], *, needs_meaning: bool = False) -> list[Question]:
    """`needs_meaning` makes the quantities a question even if their column is clear."""
    needs_meaning |= any(question.field == "copies" and not question.is_conditional for question in questions)
    return [question for question in questions if needs_meaning or not question.is_conditional]


def quoted(columns: Iterable[Column]) -> str:
    return " and ".join(f"“{column.name}”" for column in columns)
