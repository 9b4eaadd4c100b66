"""The kinds of row in the benchmark's tables. A text may name samples, such as `{unpaid.number}` (samples.py)."""

from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass, field
from enum import Enum, auto
from typing import Final


class Job(Enum):
    """What a row works on, which decides its goals. report.py has the limits."""

    # One order or one book, or one page of a list.
    ONE = auto()
    # All orders or books, or a batch of them. The library writes no comparable output.
    ALL = auto()
    # These also work on all, and are compared with the library's export of that name (shop.py).
    BOOKS_CSV = auto()
    BOOKS_XLSX = auto()
    ORDERS_CSV = auto()
    ORDERS_XLSX = auto()
    LEDGER_CSV = auto()
    INVOICES = auto()


class SlowStep(Enum):
    """A step that is slow by design. A row that needs it may cost that much more."""

    PASSWORD_HASH = auto()
    # Of the processes that use the secret SMTP_URL.
    RESTART = auto()


@dataclass(frozen=True)
class Row:
    target: str
    job: Job = Job.ONE
    _: KW_ONLY
    # Tells rows with the same target apart.
    note: str = ""
    # These steps, and their own, are not timed. They run before each round, with the row's samples.
    before: tuple["Row", ...] = ()
    # The row fails unless its output, or the page that it leads to, has this text.
    shows: str = ""
    slow_step: SlowStep | None = None
    # With a reason, the row is listed but does not run.
    untimed: str = ""

    @property
    def name(self) -> str:
        return f"{self.label} ({self.note})" if self.note else self.label

    @property
    def label(self) -> str:
        return self.target


@dataclass(frozen=True, kw_only=True)
class Command(Row):
    """`target` has the words after `python -m bookstore`. `typed` is the standard input."""

    typed: str = ""


@dataclass(frozen=True, kw_only=True)
class Up(Command):
    """Starts the stopped shop. Its cost is what all processes have used when the shop is ready."""


@dataclass(frozen=True, kw_only=True)
class Request(Row):
    """`target` is a path. Those under /office go to the back office, and the others to the storefront's web server."""

    method: str = "GET"
    status: int = 200

    @property
    def label(self) -> str:
        return f"{self.method} {self.target}"


@dataclass(frozen=True, kw_only=True)
class Rest(Request):
    """A call to the orchestrator's own port. `body` names the sample to post."""

    body: str = ""
    headers: Mapping[str, str] = field(default_factory=dict)

    @property
    def label(self) -> str:
        return f"REST {super().label}"


@dataclass(frozen=True, kw_only=True)
class Form(Request):
    """Posts a page's form to `target`, with the values that it shows and with `fields`.

    The page is `on`, which is `target` by default. With PREVIOUS, it is where the last step of `before` has led.
    Opening that page and the next one is not timed, because pages have their own rows.
    """

    method: str = "POST"
    status: int = 303
    on: str = ""
    # The action of the form to copy, if no page posts to `target` any more.
    form_of: str = ""
    fields: Mapping[str, str] = field(default_factory=dict)
    # The name of the button to press, if the page decides its value.
    press: str = ""
    # Maps a field to the path of the file to upload.
    files: Mapping[str, str] = field(default_factory=dict)


PREVIOUS: Final = "the previous page"
