"""The Import pages: upload a book list, correct its columns in a preview, apply it and watch the progress.

The back office holds one list at a time, in memory.
"""

import re
import threading
from typing import Final

from flask import Blueprint, abort, current_app, flash, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue
from msgspec.structs import replace

from bookstore.back_office import forms
from bookstore.back_office.context import operator, record, shop
from bookstore.back_office.pages import books
from bookstore.back_office.pages.import_job import ImportJob, Options
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.book_lists.layouts import FIELDS
from bookstore.shop.books import imports, totals
from bookstore.shop.errors import InvalidInputError, RefusedError, ShopError, UnavailableError

blueprint = Blueprint("imports", __name__, url_prefix="/imports")
FILE_BYTES_MAX: Final = 200_000_000
_LABELS: Final = dict.fromkeys(FIELDS, "") | books.LABELS | {
    "received": "Copies received", "status": "Status", "id": "Book id",
}  # fmt: skip
_DEFAULTED: Final = ("price", "copies", "received", "condition", "format", "language", "location")
# A short list is ready within this time, so its preview appears without a progress page.
_WAIT_S: Final = 1.0
# The library's messages name the options of the command. These are the page's names for them.
_WORDING: Final = {
    " (--restore)": "",
    " (--again)": "",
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
_CHOICE: Final = re.compile(rf'\b({"|".join(FIELDS)})="([^"]*)"')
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
        # The page shows these fields without a click, because the error asks for them.
        asked=[field for field, _ in _CHOICE.findall(str(job.error or ""))],
        defaulted=_DEFAULTED,
        reworded=_reworded,
    )


@blueprint.post("/<job_id>/preview")
def preview(job_id: str) -> ResponseReturnValue:
    job = _job(job_id)
    # A column's value has a prefix, so that no heading can be mistaken for "automatic" or for "do not import".
    chosen = {name: forms.text(f"column_{name}") for name in FIELDS}
    options = Options(
        sheet=request.form.get("sheet") or None,
        encoding=forms.text("encoding") or None,
        columns={name: value.removeprefix("=") for name, value in chosen.items() if value},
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
        return _start(job.name, job.content, options)
    except ShopError as error:
        forms.show_error(error)
        return show(job_id)


@blueprint.post("/<job_id>/counts")
def answer(job_id: str) -> ResponseReturnValue:
    """Says what the quantities mean. The answer holds for these columns only, so `preview` does not keep it."""
    job = _job(job_id)
    if job.step == "apply":
        return redirect(url_for(".show", job_id=job_id), 303)
    try:
        if (counts := forms.text("counts")) not in list(Counts):
            raise InvalidInputError("choose what the quantities mean")
        return _start(job.name, job.content, replace(job.options, counts=Counts(counts)))
    except ShopError as error:
        forms.show_error(error)
        return show(job_id)


@blueprint.post("/<job_id>/apply")
def apply(job_id: str) -> ResponseReturnValue:
    with _lock:
        job = _job(job_id)
        if job.step == "preview" and job.is_idle.is_set() and job.preview:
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


def _problem(error: ShopError) -> str:
    if isinstance(error, totals.LevelsUnavailableError):
        return "The shop cannot tell right now which copies are set aside for orders. Try again in a moment."
    return forms.UNAVAILABLE if isinstance(error, UnavailableError) else forms.error_text(ShopError(_reworded(error)))


def _reworded(message: object) -> str:
    text = str(message)
    for old, new in _WORDING.items():
        text = text.replace(old, new)
    return _CHOICE.sub(lambda found: f"“{found[2] or 'Do not import'}” for {_LABELS[found[1]]}", text)
