"""The Import pages: upload a book list, say what its columns mean, preview it, apply it and watch the progress.

The back office holds one list at a time, in memory.
"""

import threading
from typing import Final

from flask import Blueprint, abort, current_app, flash, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue
from msgspec.structs import replace

from bookstore.back_office import forms
from bookstore.back_office.context import operator, record, shop
from bookstore.back_office.pages import books
from bookstore.back_office.pages.import_job import ImportJob, Options
from bookstore.shop.book_lists.counts import Counts, counts_of
from bookstore.shop.book_lists.layouts import FIELDS
from bookstore.shop.book_lists.outline import OutlineColumn
from bookstore.shop.book_lists.questions import Answer
from bookstore.shop.books import imports, totals
from bookstore.shop.errors import InvalidInputError, RefusedError, ShopError, UnavailableError

blueprint = Blueprint("imports", __name__, url_prefix="/imports")
FILE_BYTES_MAX: Final = 200_000_000
_LABELS: Final = dict.fromkeys(FIELDS, "") | books.LABELS | {
    "received": "Copies received", "status": "Status", "id": "Book id",
}  # fmt: skip
# What a column can mean. A total of the copies is one of Counts, or "copies" while it makes no difference which.
_MEANINGS: Final = {"none": "Do not import"} | {name: label for name, label in _LABELS.items() if name != "copies"} | {
    "received": "Copies to add", Counts.ON_HAND: "Copies counted on hand", Counts.AVAILABLE: "Copies available",
}  # fmt: skip
_DEFAULTED: Final = ("price", "copies", "received", "condition", "format", "language", "location")
# A short list is ready within this time, so its preview appears without a progress page.
_WAIT_S: Final = 1.0
# The library's messages name the options of the command. These are the page's names for them.
_WORDING: Final = {
    " (--restore)": "",
    " (--again)": "",
    ' (status="")': "",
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
        defaulted=_DEFAULTED,
        reworded=_reworded,
    )


@blueprint.post("/<job_id>/preview")
def preview(job_id: str) -> ResponseReturnValue:
    job = _job(job_id)
    options = Options(
        sheet=request.form.get("sheet") or None,
        encoding=forms.text("encoding") or None,
        defaults={name: value for name in _DEFAULTED if (value := forms.text(f"default_{name}"))},
        again="again" in request.form,
        restore="restore" in request.form,
    )
    if job.step == "apply":
        if not job.error:
            return redirect(url_for(".show", job_id=job_id), 303)
        # A resumed import remembers `again`. Passing it once more would apply a list twice if the import had completed.
        options = replace(job.options, again=False)
    try:
        # Another sheet or encoding has other headings.
        if job.step == "preview" and (options.sheet, options.encoding) == (job.options.sheet, job.options.encoding):
            options = _with_choices(job, replace(options, columns=job.options.columns, counts=job.options.counts))
        return _start(job.name, job.content, options)
    except ShopError as error:
        forms.show_error(error)
        return show(job_id)


@blueprint.post("/<job_id>/apply")
def apply(job_id: str) -> ResponseReturnValue:
    with _lock:
        job = _job(job_id)
        if job.step == "preview" and job.is_idle.is_set() and job.preview and not job.questions:
            try:
                imports.check_import(job.preview, skip_problems="skip_problems" in request.form)
            except ShopError as error:
                forms.show_error(error)
                return show(job_id)
            job.apply(job.preview, operator())
            record(f"Started the import of “{job.name}”: {job.counts}", url_for("books.index"))
    return redirect(url_for(".show", job_id=job_id), 303)


def _current() -> ImportJob | None:
    job: ImportJob | None = current_app.extensions.get("import_job")
    return job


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
    """Returns what each column means: a key of _MEANINGS, "copies", "asked", or "other" for a role that is no field."""
    asked = {column.name for question, _ in job.questions for column in question.columns}

    def meaning(column: OutlineColumn) -> str:
        if column.name in asked:
            return "asked"
        if column.field == "copies":
            return counts_of(column.heading) or job.options.counts or "copies"
        return column.field or "none" if column.field in ("", *FIELDS) else "other"

    return list(map(meaning, job.outline.columns))


def _with_choices(job: ImportJob, options: Options) -> Options:
    """Adds the form's answers to the options, and then the columns whose meaning the user changed."""
    answers = [
        answer
        for question, offered in job.questions
        for number, answer in enumerate(offered)
        if forms.text(f"answer_{question.field}") == str(number)
    ]
    shown = dict(zip(job.outline.columns, _meanings(job), strict=True))
    posted = {column: forms.text(f"column_{number}") for number, column in enumerate(shown)}
    changed = {column: new for column, new in posted.items() if new in _MEANINGS and new != shown[column]}
    for column, new in sorted(changed.items(), key=lambda each: each[1] != "none"):
        if new == "none" and column.field in FIELDS:
            # The field keeps another of its columns. Without a choice, the import would detect this one again.
            kept = (each.name for each in shown if each.field == column.field and each not in changed)
            answers.append(Answer("", {column.field: next(kept, "")}))
        elif new in list(Counts):
            if (stated := counts_of(column.heading)) and stated != new:
                raise InvalidInputError(f"“{column.heading}” means {stated.phrase}: correct that header if it is wrong")
            is_known = column.field == "copies" and shown[column] != "asked"
            answers.append(Answer("", {} if is_known else {"copies": column.name}, counts=Counts(new)))
        elif new != "none":
            answers.append(Answer("", {new: column.name}))
    if len(chosen := [new for new in changed.values() if new != "none"]) > len({*chosen}):
        raise InvalidInputError(f"choose only one column for “{_MEANINGS[max(chosen, key=chosen.count)]}”")
    for answer in answers:
        is_quantity = bool(answer.counts or answer.columns.keys() & {"copies", "received"})
        # A column has one meaning, and a list has either totals or a delivery.
        dropped = {"copies", "received"} if is_quantity and any(answer.columns.values()) else set()
        names = {*answer.columns.values()} - {""}
        columns = {field: name for field, name in options.columns.items() if field not in dropped and name not in names}
        options = replace(
            options,
            columns={**columns, **answer.columns},
            defaults={**options.defaults, **answer.defaults},
            counts=answer.counts if is_quantity else options.counts,
        )
    return options


def _problem(error: ShopError) -> str:
    if isinstance(error, totals.LevelsUnavailableError):
        return "The shop cannot tell right now which copies are set aside for orders. Try again in a moment."
    return forms.UNAVAILABLE if isinstance(error, UnavailableError) else forms.error_text(ShopError(_reworded(error)))


def _reworded(message: object) -> str:
    text = str(message)
    for old, new in _WORDING.items():
        text = text.replace(old, new)
    return text
