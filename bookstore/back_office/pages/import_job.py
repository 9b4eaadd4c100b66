"""Previews and applies an uploaded book list in a thread, because a long list takes longer than a request may.

| what happens | outcome |
|---|---|
| The browser is closed. | The job goes on, and the Import page links to it. |
| The database fails, or a book changes after the preview. | The job stops. A new preview resumes the import. |
| The back office restarts. | The upload is gone. Uploading the same list resumes the import. |
"""

import io
import secrets
import threading
from collections.abc import Callable, Sequence
from functools import partial
from typing import Literal

import msgspec

from bookstore.shop import owner_money
from bookstore.shop.book_lists.choices import Choices
from bookstore.shop.book_lists.outline import Outline, OutlineColumn
from bookstore.shop.book_lists.questions import Answer, Question, still_open
from bookstore.shop.book_lists.rows import BookRows, UnclearListError
from bookstore.shop.books import imports
from bookstore.shop.connection import Shop
from bookstore.shop.errors import ShopError
from bookstore.shop.storage import read_settings
from utils.observe import bugs
from utils.observe.logging import get_logger

log = get_logger()


class Options(msgspec.Struct, frozen=True):
    """The arguments of `imports.read_list` and `imports.preview_import`."""

    sheet: str | None = None
    encoding: str | None = None
    choices: Choices = Choices()
    again: bool = False
    restore: bool = False
    # Whether to leave out the choices that are remembered for the header row.
    forget: bool = False


class ImportJob:
    """One preview of one file. Other options make a new job, so a form that names the `id` applies what it showed."""

    def __init__(self, shop: Shop, name: str, content: bytes, options: Options) -> None:
        self.id = secrets.token_hex(8)
        self.name, self.content, self.options = name, content, options
        self.step: Literal["preview", "apply"] = "preview"
        self.outline = Outline()
        self.rows: BookRows | None = None
        # While there are questions, the preview is only a guess.
        self.preview: imports.ImportPreview | None = None
        self.questions: Sequence[tuple[Question, Sequence[Answer]]] = ()
        self.open_columns: Sequence[OutlineColumn] = ()
        # These summarise the preview, and outlast it.
        self.counts, self.books_total, self.rows_refused = "", 0, 0
        self.books_changed = 0
        self.shortages: Sequence[str] = ()
        self.warning = ""
        self.error: ShopError | None = None
        # The fields above are final for the current step once this is set.
        self.is_idle = threading.Event()
        self._shop = shop
        self._start(self._read)

    @property
    def is_unclear(self) -> bool:
        return bool(self.questions or self.open_columns)

    def apply(self, preview: imports.ImportPreview, operator: str = "") -> None:
        def count(books_changed: int) -> None:
            self.books_changed = books_changed

        def write() -> None:
            if self.rows:
                self.warning = imports.remember_choices(self._shop, self.rows)
            imports.apply_import(self._shop, preview, skip_problems=True, on_progress=count, operator=operator)
            self.shortages = imports.shortages_after(self._shop, preview)
            # A long list takes hundreds of megabytes.
            self.content, self.rows, self.preview = b"", None, None

        self.is_idle.clear()
        self.step = "apply"
        self._start(write)

    def _read(self) -> None:
        options, file = self.options, io.BytesIO(self.content)
        # A name such as "delivery.csv" tells what the quantities mean.
        file.name = self.name
        settings = read_settings(self._shop)
        try:
            self.rows = imports.read_list(
                file,
                sheet=options.sheet,
                encoding=options.encoding,
                currency=settings.currency,
                time_zone=settings.time_zone,
                on_outline=lambda outline: setattr(self, "outline", outline),
                choices=options.choices,
                recall=None if options.forget else partial(imports.read_memory, self._shop),
            )
        except UnclearListError as error:
            self.rows = error.guessed
        self.outline = Outline(self.outline.sheets, self.rows.columns)
        try:
            self.preview = imports.preview_import(
                self._shop,
                self.rows,
                again=options.again,
                restore=options.restore,
                counts=self.rows.choices.counts,
                corrects=self.rows.choices.corrects,
            )
        except ShopError as error:
            self._ask(self.rows, needs_meaning=error.argument == "counts")
            raise
        rows = self.rows.asking_for_titles() if self.preview.lacks_titles else self.rows
        self._ask(rows, needs_meaning=self.preview.needs_meaning or bool(self.preview.totals))
        # Until the other questions are answered, the list's books and quantities are only a guess.
        if self.preview.delivery_question and not self.is_unclear:
            self._ask(rows.asking(self.preview.delivery_question), needs_meaning=False)
        self.counts, self.books_total = self.preview.counts(), len(self.preview.changes)
        self.rows_refused = len({problem.row for problem in self.preview.problems})

    def _ask(self, rows: BookRows, *, needs_meaning: bool) -> None:
        """A total never changes an existing book until the user has said what it means."""
        self.open_columns = rows.open_columns()
        questions = still_open(rows.questions, needs_meaning=needs_meaning)
        self.questions = [(question, question.answers(with_counts=needs_meaning)) for question in questions]

    def _start(self, work: Callable[[], None]) -> None:
        locale = owner_money.locale.get()()

        def run() -> None:
            owner_money.locale.set(lambda: locale)
            try:
                work()
            except ShopError as error:
                self.error = error
            except Exception as error:  # noqa: BLE001
                log.error("an import failed", step=self.step, **bugs.fields_without_message(error))  # noqa: TRY400
                self.error = ShopError("something went wrong in the back office. Its log has the details")
            finally:
                self.is_idle.set()

        threading.Thread(target=run, name="import", daemon=True).start()
