"""The Import pages: upload a book list, say what its columns mean, preview it, apply it and watch the progress.

The back office holds one list at a time, in memory.
"""

import functools
import threading
from collections.abc import Iterable, Iterator
from typing import Final

from flask import Blueprint, abort, current_app, flash, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue
from msgspec.structs import replace

from bookstore.back_office import forms
from bookstore.back_office.context import operator, record, shop
from bookstore.back_office.pages import books
from bookstore.back_office.pages.import_job import ImportJob, Options
from bookstore.shop.book_lists.choices import Choices
from bookstore.shop.book_lists.count_columns import counts_of
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.book_lists.layouts import FIELDS
from bookstore.shop.book_lists.outline import OutlineColumn
from bookstore.shop.book_lists.value_meanings import VALUE_MEANINGS
from bookstore.shop.books import imports, totals
from bookstore.shop.errors import InvalidInputError, RefusedError, ShopError, UnavailableError

blueprint = Blueprint("imports", __name__, url_prefix="/imports")
FILE_BYTES_MAX: Final = 200_000_000
_LABELS: Final = dict.fromkeys(FIELDS, "") | books.LABELS | {
    "received": "Copies received", "status": "Status", "id": "Book id",
}  # fmt: skip
# What a column can mean. A total of the copies is one of Counts, or "copies" while it makes no difference which.
_MEANINGS: Final = {"none": "Do not import", "values": "Not for sale, or used"} | {
    name: label for name, label in _LABELS.items() if name != "copies"
} | {
    "received": "Copies to add", Counts.ON_HAND: "Copies counted on hand", Counts.AVAILABLE: "Copies available",
    "volume": "Volume", "subtitle": "Subtitle", "first_name": "Author's first name", "sale_price": "Sale price",
    "currency": "Currency",
}  # fmt: skip
_DEFAULTED: Final = ("price", "copies", "received", "condition", "format", "language", "location")
# A short list is ready within this time, so its preview appears without a progress page.
_WAIT_S: Final = 1.0
# The library's messages name the options of the command. These are the page's names for them.
_WORDING: Final = {
    " (--restore)": "",
    " (--again)": "",
    'ignore the column (status="")': "change the meaning of the column",
    "confirm with --again": "tick “Apply the quantities again”",
    "with `books edit`": "on the Books page",
    ". Nothing is lost: repeat the command to resume": "",
    ", but without --again": "",
    "such as copies=0,": "such as 0 copies,",
    "another command": "someone else",
}
_GONE: Final = (
    "That preview is no longer available, because a newer one replaced it or the back office restarted. "
    "If an import was interrupted, upload the same file to resume it."
)
# Guards the start of a job or a step, so that only one runs.
_lock = threading.Lock()


@blueprint.get("/")
def index() -> str:
    return render_template("imports/index.html", job=_current(), megabytes=FILE_BYTES_MAX // 1_000_000)


@blueprint.post("/")
@forms.upload_limit(FILE_BYTES_MAX)
def upload() -> ResponseReturnValue:
    try:
        if not (file := request.files.get("file")):
            raise InvalidInputError("choose a file")
        return _start((file.filename or "")[-200:], file.read(), Options())
    except ShopError as error:
        forms.show_error(error, "file")
        return index()


@blueprint.get("/<job_id>")
def show(job_id: str) -> str:
    job = _job(job_id)
    is_idle = job.is_idle.wait(_WAIT_S)
    template = "preview" if is_idle and job.step == "preview" else "progress"
    return render_template(
        f"imports/{template}.html",
        job=job,
        is_idle=is_idle,
        problem=_problem(job.error) if is_idle and job.error else "",
        labels=_LABELS,
        choices=_MEANINGS,
        meanings=_meanings(job) if template == "preview" else [],
        value_meanings=[(each, each.capitalize()) for each in VALUE_MEANINGS],
        defaulted=_DEFAULTED,
        reworded=_reworded,
    )


@blueprint.post("/<job_id>/preview")
def preview(job_id: str) -> ResponseReturnValue:
    job = _job(job_id)
    options = Options(
        sheet=request.form.get("sheet") or None,
        encoding=forms.text("encoding") or None,
        choices=Choices(defaults={name: value for name in _DEFAULTED if (value := forms.text(f"default_{name}"))}),
        again="again" in request.form,
        restore="restore" in request.form,
        forget="forget" in request.form,
    )
    if job.step == "apply":
        if not job.error:
            return redirect(url_for(".show", job_id=job_id), 303)
        # A resumed import remembers `again`. Passing it once more would apply a list twice if the import had completed.
        options = replace(job.options, again=False)
    try:
        # Another sheet or encoding has other headings.
        is_same_table = (options.sheet, options.encoding) == (job.options.sheet, job.options.encoding)
        if job.step == "preview" and is_same_table and not options.forget:
            choices = replace(job.options.choices, defaults=options.choices.defaults)
            choices = functools.reduce(Choices.updated, _posted_choices(job), choices)
            encoding = options.encoding or choices.encoding
            options = replace(options, encoding=encoding, choices=choices, forget=job.options.forget)
        return _start(job.name, job.content, options)
    except ShopError as error:
        forms.show_error(error)
        return show(job_id)


@blueprint.post("/<job_id>/apply")
def apply(job_id: str) -> ResponseReturnValue:
    with _lock:
        job = _job(job_id)
        if job.step == "preview" and job.is_idle.is_set() and job.preview and not job.is_unclear:
            try:
                imports.check_import(job.preview, skip_problems="skip_problems" in request.form)
            except ShopError as error:
                forms.show_error(error)
                return show(job_id)
            job.apply(job.preview, operator())
            record(f"Started the import of “{job.name}”: {job.counts}", url_for("books.index"))
    return redirect(url_for(".show", job_id=job_id), 303)


def _current() -> ImportJob | None:
    return current_app.extensions.get("import_job")


def _job(job_id: str) -> ImportJob:
    job = _current()
    if job is None or job.id != job_id:
        flash(_GONE, "notice")
        abort(redirect(url_for(".index"), 303))
    return job


def _start(name: str, content: bytes, options: Options) -> ResponseReturnValue:
    with _lock:
        if (running := _current()) and not running.is_idle.is_set():
            raise RefusedError(f"wait until “{running.name}” is finished")
        job = current_app.extensions["import_job"] = ImportJob(shop(), name, content, options)
    return redirect(url_for(".show", job_id=job.id), 303)


def _meanings(job: ImportJob) -> list[str]:
    """Returns what each column means: a key of _MEANINGS, "copies", "asked", "other" for a helper, or "" if unknown."""
    asked = {column.name for question, _ in job.questions for column in question.columns}

    def meaning(column: OutlineColumn) -> str:
        if column.name in asked:
            return "asked"
        if column.field == "copies":
            return counts_of(column.heading) or (job.rows and job.rows.choices.counts) or "copies"
        if column.is_open and not (column.field and column.has_few_values):
            return ""
        if not column.field:
            return "none"
        return column.field if column.field in _MEANINGS else "other"

    return list(map(meaning, job.outline.columns))


def _posted_choices(job: ImportJob) -> Iterator[Choices]:
    """Yields the form's answers, and then a choice for each column whose meaning the user changed."""
    yield from _posted_answers(job)

    shown = dict(zip(job.outline.columns, _meanings(job), strict=True))
    if_blank = "none" if "ignore_rest" in request.form else ""
    posted = {column: forms.text(f"column_{number}") or if_blank for number, column in enumerate(shown)}
    changed = {
        column: meaning for column, meaning in posted.items() if meaning in _MEANINGS and meaning != shown[column]
    }
    unchanged = [column for column in shown if column not in changed]
    _check_distinct(changed.values())

    keeps_quantities = any(column.field == "copies" for column in unchanged)
    gains_quantities = any(meaning in ("received", *Counts) for meaning in changed.values())
    for number, (column, meaning) in enumerate(posted.items()):
        if meaning == "values":
            yield _posted_values(number, column)
        elif column in changed and meaning == "none":
            yield _ignoring(column, has_other_quantities=keeps_quantities or gains_quantities)
        elif column in changed:
            choice = column.chosen_as(meaning, unchanged)
            # Choosing a column that is already read would drop the columns that a layout reads together with it.
            is_already_read = choice.counts and column.field == "copies" and shown[column] != "asked"
            yield Choices(counts=choice.counts) if is_already_read else choice


def _posted_answers(job: ImportJob) -> Iterator[Choices]:
    for question, offered in job.questions:
        for index, answer in enumerate(offered):
            if forms.text(f"answer_{question.field}") == str(index):
                yield answer


def _check_distinct(meanings: Iterable[str]) -> None:
    fields = [meaning for meaning in meanings if meaning not in ("none", "values")]
    if len(set(fields)) < len(fields):
        repeated = max(fields, key=fields.count)
        raise InvalidInputError(f"choose only one column for “{_MEANINGS[repeated]}”")


def _posted_values(number: int, column: OutlineColumn) -> Choices:
    meanings = {}
    for index, value in enumerate(column.values):
        meaning = forms.text(f"value_{number}_{index}")
        if meaning in VALUE_MEANINGS:
            meanings[value] = meaning
    return Choices(values={column.name: meanings})


def _ignoring(column: OutlineColumn, *, has_other_quantities: bool) -> Choices:
    if column.field == "copies" and not has_other_quantities:
        # Without any quantities, a status such as "out of stock" must not change the stock either.
        return Choices(ignored=(column.name,), columns={"copies": ""})
    return Choices(ignored=(column.name,))


def _problem(error: ShopError) -> str:
    if isinstance(error, totals.LevelsUnavailableError):
        return "The shop cannot tell right now which copies are set aside for orders. Try again in a moment."
    return forms.UNAVAILABLE if isinstance(error, UnavailableError) else forms.error_text(ShopError(_reworded(error)))


def _reworded(message: object) -> str:
    text = str(message)
    for old, new in _WORDING.items():
        text = text.replace(old, new)
    return text
