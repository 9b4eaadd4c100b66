"""The Books pages: search, add, edit, remove and restore, covers, and the export."""

import contextlib
import io
from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec
from flask import Blueprint, abort, flash, g, redirect, render_template, request, send_file, url_for
from flask.typing import ResponseReturnValue
from msgspec.structs import replace

from bookstore.back_office import forms
from bookstore.back_office.context import operator, record, settings, shop
from bookstore.back_office.stock_display import WAIT_S, levels_of, stock_text
from bookstore.shop.book_lists.layouts import FIELDS
from bookstore.shop.book_lists.problems import FieldsError
from bookstore.shop.books import (
    browsing,
    catalogue,
    checkpoints,
    cover_images,
    covers,
    imports,
    levels,
    movements,
    stock,
)
from bookstore.shop.books.exports import export_books
from bookstore.shop.errors import InvalidInputError, RefusedError, ShopError
from bookstore.shop.shop_book import ShopBook
from utils.catalogue.attributes import ATTRIBUTES, PER_COPY_FIELDS
from utils.catalogue.audience import is_for_children
from utils.domain.order import QUANTITY_MAX

blueprint = Blueprint("books", __name__, url_prefix="/books")
PAGE_BOOKS: Final = 50
_FORM_LABELS: Final = {name: each.label for name, each in ATTRIBUTES.items()} | {"price": "Price", "copies": "Copies"}
LABELS: Final = {name: _FORM_LABELS[name] for name in FIELDS if name in _FORM_LABELS}
_SELECTIONS: Final[Mapping[str, browsing.Selection]] = {"low": "low", "removed": "removed", "missing": "missing"}
# Another copy of a book is the same edition, but has its own values for these fields.
_OF_ONE_COPY: Final = ("price", "copies", *PER_COPY_FIELDS)
# A request beyond this limit is not read, so its text is lost. An image that is merely too large must stay below it.
_UPLOAD_BYTES_MAX: Final = 10 * cover_images.FILE_BYTES_MAX


class _Seen(msgspec.Struct):
    """What a form started with, so that saving sends only what the owner changed."""

    fields: dict[str, str]
    # None if the copies on hand could not be read. The form then has no field for them.
    baseline: stock.Baseline | None
    # True once the form has tried to save a count. Its first number then no longer means that nothing was counted.
    has_counted: bool = False


class _Stock(msgspec.Struct):
    """What a book's page knows of its stock. If it has no level, `problem` says why."""

    level: levels.Level | None = None
    checkpoint: checkpoints.Checkpoint | None = None
    holders: Sequence[levels.Holder] = ()
    lines: Sequence[movements.MovementLine] | None = None
    problem: str = ""


@blueprint.get("/")
def index() -> str:
    words, selection = request.args.get("q", "")[:200], _SELECTIONS.get(request.args.get("show", ""), "on_sale")
    page = max(1, request.args.get("page", 1, type=int))
    start = (page - 1) * PAGE_BOOKS
    found = browsing.find_books(shop(), words, selection=selection, start=start, count=PAGE_BOOKS)
    return render_template(
        "books/index.html",
        found=found,
        words=words,
        selection=selection,
        page=page,
        start=start,
        low=browsing.LOW_STOCK_COPIES,
    )


@blueprint.get("/export.<any(csv, xlsx):suffix>")
def export(suffix: str) -> ResponseReturnValue:
    content = export_books(catalogue.list_books(shop()), f".{suffix}")
    imports.record_export(shop())
    return send_file(io.BytesIO(content), as_attachment=True, download_name=f"books.{suffix}")


@blueprint.get("/new")
def new() -> str:
    values = {}
    if like := request.args.get("like"):
        values = browsing.book_with_id(shop(), like).as_typed() | dict.fromkeys(_OF_ONE_COPY, "")
    values |= {"copies": "1"} | {name: request.args[name] for name in ("isbn", "copies") if name in request.args}
    return render_template("books/new.html", values=values, labels=LABELS)


@blueprint.post("/new")
def add() -> ResponseReturnValue:
    try:
        fields = {name: text for name, text in _typed("copies").items() if text}
        book = catalogue.add_book(shop(), operator=operator(), **fields)
    except ShopError as error:
        _show_error(error)
        return new()
    counter = request.args.get("counter")
    # A delivery is now in stock, but any other scan still has to be confirmed.
    scan: dict[str, Any] = {"added": book.book_id, "copies": request.args.get("copies")} if counter != "receive" else {}
    location = url_for("counter.index", mode=counter, **scan) if counter else book_url(book)
    return forms.done(f"Added “{book.title}”, with {book.copies:,} in stock.", location, link=book_url(book))


@blueprint.get("/<book_id>")
def show(book_id: str, seen: _Seen | None = None) -> str:
    book = browsing.book_with_id(shop(), book_id)
    values = book.as_typed() | ({} if book.currency == settings().currency else {"price": ""})
    seen, found = seen or _Seen(values, None), _stock(book)
    if found.level and not seen.baseline:
        seen.baseline = stock.Baseline(found.level.on_hand, book.price_cents, book.price_version, found.checkpoint)
    elif seen.baseline and not seen.baseline.edits_of(book):
        # Only the price has changed, if anything. Its next change must not look like an edit of the stock.
        seen.baseline = replace(seen.baseline, price_cents=book.price_cents, price_version=book.price_version)
    return render_template(
        "books/show.html",
        book=book,
        values=values | {"copies": _shown_copies(seen)},
        can_count=seen.baseline is not None,
        seen=msgspec.json.encode(seen).decode(),
        labels=LABELS | {"copies": "Copies on hand"},
        stock=found,
        is_for_children=is_for_children(book.details.subjects),
    )


@blueprint.post("/<book_id>")
@forms.upload_limit(_UPLOAD_BYTES_MAX)
def edit(book_id: str) -> ResponseReturnValue:
    """Serves every button of a book's page. The page is one form, so that no button discards the other parts."""
    return _save(book_id, _seen(), status=forms.text("status"), needs_image="upload" in request.form)


@blueprint.post("/<book_id>/<any(remove, restore):action>")
def set_status(book_id: str, action: str) -> ResponseReturnValue:
    return _save(book_id, status=action)


@blueprint.post("/<book_id>/cover")
@forms.upload_limit(_UPLOAD_BYTES_MAX)
def set_cover(book_id: str) -> ResponseReturnValue:
    return _save(book_id, needs_image=True)


@blueprint.get("/covers/<digest>.webp")
def cover(digest: str) -> ResponseReturnValue:
    headers = {"Content-Type": "image/webp", "Cache-Control": "private, max-age=31536000, immutable"}
    return covers.read_cover(shop(), digest), headers


def _stock(book: ShopBook) -> _Stock:
    found = _Stock()
    try:
        found.level, found.checkpoint = checkpoints.take(shop(), book, wait_s=WAIT_S, timeout_s=WAIT_S)
    except ShopError as error:
        found.problem = forms.UNAVAILABLE if error.code else forms.error_text(error)
        if error.code:
            return found
    with contextlib.suppress(ShopError):
        found.holders = levels.holders(shop(), book.key, found.level.missing if found.level else book.missing)
        found.lines = movements.list_movements(shop(), book)
    return found


def _typed(*required: str) -> dict[str, str]:
    fields = {name: forms.text(name) for name in LABELS}
    if missing := [name for name in ("title", "price", *required) if not fields[name]]:
        raise FieldsError(dict.fromkeys(missing, "this field is required"))
    return fields


def _save(
    book_id: str, seen: _Seen | None = None, *, status: str = "", needs_image: bool = False
) -> ResponseReturnValue:
    """Saves one part after the other. After an error, the form keeps the parts that were not saved."""
    book, saved = browsing.book_with_id(shop(), book_id), []
    try:
        # The cover comes first, because a browser cannot keep a chosen file in a form that comes back with an error.
        saved.append(_save_cover(book, needs_image=needs_image))
        if seen:
            typed, copies = _typed(), _counted_copies(seen)
            saved.append(_save_details(book, typed, seen))
            saved.append(_save_stock(book_id, copies, seen))
        saved.append(_save_status(book_id, status))
    except catalogue.StaleEditError as error:
        assert seen is not None
        for name in error.fields:
            now = seen.fields[name] = error.book.as_typed()[name]
            message = f"{LABELS[name]} was changed to “{now}” while you were editing. Save again to replace it"
            forms.show_error(RefusedError(message), name)
    except ShopError as error:
        _show_error(error)
    if message := " ".join(filter(None, saved)):
        record(message, book_url(book))
        flash(message)
    if "errors" in g:
        return show(book_id, seen)
    if not message:
        flash("There were no changes to save.", "notice")
    return redirect(book_url(book), 303)


def _save_cover(book: ShopBook, *, needs_image: bool) -> str:
    """Like the other `_save` functions, returns a sentence about the change, or "" if there was none."""
    image, clears = request.files.get("image"), "clear" in request.form
    if not (image or clears or needs_image):
        return ""
    try:
        if forms.text("cover_seen") != book.details.cover:
            raise InvalidInputError("the cover has changed since you opened this page: check it, and try again")
        if image:
            covers.set_cover(shop(), book.book_id, image.stream)
            return f"Uploaded a cover for “{book.title}”."
        if not clears:
            raise InvalidInputError("choose an image")
        covers.clear_cover(shop(), book.book_id)
    except ShopError as error:
        text = forms.error_text(error)
        if image and not isinstance(error, InvalidInputError):
            text += " Choose the image again."
        raise type(error)(text, argument="image") from error
    return f"Removed the cover of “{book.title}”."


def _save_details(book: ShopBook, typed: Mapping[str, str], seen: _Seen) -> str:
    changed = {name: text for name, text in typed.items() if name != "copies" and text != seen.fields[name]}
    if not changed:
        return ""
    # A price in an earlier currency is shown as empty, and any new price may replace it.
    started_from = seen.fields | {"price": seen.fields["price"] or book.as_typed()["price"]}
    book = catalogue.edit_book(shop(), book.book_id, seen=started_from, **changed).after
    seen.fields |= changed
    return f"Saved “{book.title}”: {', '.join(LABELS[name] for name in changed)}."


def _save_status(book_id: str, status: str) -> str:
    if status not in ("remove", "restore"):
        return ""
    book = browsing.book_with_id(shop(), book_id)
    if book.details.removed != (status == "remove"):
        (catalogue.remove_book if status == "remove" else catalogue.restore_book)(shop(), book_id)
    return f"Removed “{book.title}” from sale." if status == "remove" else f"Put “{book.title}” on sale."


def _shown_copies(seen: _Seen) -> str:
    """A negative number on hand shows that the book must be counted, so its field is empty."""
    return str(seen.baseline.copies) if seen.baseline and seen.baseline.copies >= 0 else ""


def _counted_copies(seen: _Seen) -> int | None:
    """Returns None if the owner has left the field alone."""
    text = forms.text("copies")
    if not (seen.baseline and text) or (text == _shown_copies(seen) and not seen.has_counted):
        return None
    return forms.whole_number("copies", 0, QUANTITY_MAX)


def _save_stock(book_id: str, copies: int | None, seen: _Seen) -> str:
    if (baseline := seen.baseline) is None:
        return ""
    if copies is None:
        if baseline.edits_of(browsing.book_with_id(shop(), book_id)):
            flash("The stock was changed while this page was open. If you have counted, check the number.", "notice")
        return ""
    seen.has_counted = True
    try:
        book = stock.set_stock(
            shop(), book_id, copies, baseline, request_id=forms.form_token(), is_count=True, operator=operator()
        )
    except RefusedError:
        # The error names the current stock, so the owner's next number starts from there, as a new request.
        seen.baseline = None
        forms.renew_token()
        raise
    if book is None:
        return ""
    message = f"Changed the stock of “{book.title}” by {copies - baseline.copies:+,}. {stock_text(book)}"
    if (found := levels_of([book])) and found[book.key].on_hand < copies:
        message += " Copies that left the shop after you opened the page were subtracted from your count."
    return message


def _seen() -> _Seen:
    try:
        seen = msgspec.json.decode(forms.text("seen"), type=_Seen)
        return _Seen({name: seen.fields[name] for name in LABELS}, seen.baseline, seen.has_counted)
    except (msgspec.DecodeError, KeyError):
        abort(400)


def _show_error(error: ShopError) -> None:
    if not isinstance(error, FieldsError):
        forms.show_error(error)
        return
    for name, problem in error.problems.items():
        forms.show_error(f"{LABELS.get(name, name)}: {problem}", name)


def book_url(book: ShopBook) -> str:
    return url_for("books.show", book_id=book.book_id)
