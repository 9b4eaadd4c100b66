"""The Books pages: search, add, edit, remove and restore, covers, and the export."""

import io
from collections.abc import Mapping
from typing import Any, Final

import msgspec
from flask import Blueprint, abort, flash, redirect, render_template, request, send_file, url_for
from flask.typing import ResponseReturnValue

from bookstore.back_office import forms
from bookstore.back_office.context import record, settings, shop
from bookstore.shop import browsing, catalogue, cover_images, covers, stock
from bookstore.shop.book_lists.files import export_books
from bookstore.shop.book_lists.problems import FieldsError
from bookstore.shop.book_lists.shop_book import ShopBook
from bookstore.shop.errors import InvalidInputError, RefusedError, ShopError
from utils.domain.order import QUANTITY_MAX

blueprint = Blueprint("books", __name__, url_prefix="/books")
PAGE_BOOKS: Final = 50
LABELS: Final = {
    "title": "Title", "author": "Author", "isbn": "ISBN", "price": "Price", "copies": "Copies", "year": "Year",
    "subjects": "Subjects", "description": "Description", "sku": "SKU", "format": "Format", "condition": "Condition",
    "publisher": "Publisher", "language": "Language", "location": "Shelf location",
}  # fmt: skip
_SELECTIONS: Final[Mapping[str, browsing.Selection]] = {"low": "low", "removed": "removed"}
# Another copy of a book is the same edition, but has its own values for these fields.
_OF_ONE_COPY: Final = ("price", "copies", "sku", "condition", "location")


class _Seen(msgspec.Struct):
    """What a form started with, so that saving sends only what the owner changed."""

    fields: dict[str, str]
    baseline: stock.Baseline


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
        fields: dict[str, Any] = {name: text for name, text in _typed().items() if text}
        book = catalogue.add_book(shop(), **fields)
    except ShopError as error:
        _show_error(error)
        return new()
    counter = request.args.get("counter")
    # A delivery is now in stock, but a sale still has to be counted.
    sale: dict[str, Any] = {"added": book.book_id, "copies": request.args.get("copies")} if counter == "sell" else {}
    location = url_for("counter.index", mode=counter, **sale) if counter else _url(book)
    return forms.done(f"Added “{book.title}”, with {book.copies:,} in stock.", location, link=_url(book))


@blueprint.get("/<book_id>")
def show(book_id: str, seen: _Seen | None = None) -> str:
    book = browsing.book_with_id(shop(), book_id)
    values = book.as_typed() | ({} if book.currency == settings().currency else {"price": ""})
    seen_json = msgspec.json.encode(seen or _Seen(values, stock.Baseline.of(book))).decode()
    return render_template("books/show.html", book=book, values=values, seen=seen_json, labels=LABELS)


@blueprint.post("/<book_id>")
def edit(book_id: str) -> ResponseReturnValue:
    book, seen, saved = browsing.book_with_id(shop(), book_id), _seen(), ""
    try:
        changed: dict[str, Any] = {
            name: text for name, text in _typed().items() if forms.text(name) != seen.fields[name]
        }
        copies = forms.whole_number("copies", 0, QUANTITY_MAX)
        changed.pop("copies", None)
        if changed:
            # A price in an earlier currency is shown as empty, and any new price may replace it.
            started_from = seen.fields | {"price": seen.fields["price"] or book.as_typed()["price"]}
            book = catalogue.edit_book(shop(), book_id, seen=started_from, **changed).after
            seen.fields |= changed
            saved = f"Saved “{book.title}”: {', '.join(LABELS[name] for name in changed)}. "
        saved += _save_stock(book_id, copies, seen)
    except catalogue.StaleEditError as error:
        for name in error.fields:
            now = seen.fields[name] = error.book.as_typed()[name]
            message = f"{LABELS[name]} was changed to “{now}” while you were editing. Save again to replace it"
            forms.show_error(message, name)
        return show(book_id, seen), 409
    except ShopError as error:
        if saved:
            record(saved.strip(), _url(book))
            flash(saved.strip())
        _show_error(error)
        return show(book_id, seen)
    if not saved:
        flash("There were no changes to save.", "notice")
        return redirect(_url(book), 303)
    return _done(saved.strip(), book)


@blueprint.post("/<book_id>/<any(remove, restore):action>")
def set_status(book_id: str, action: str) -> ResponseReturnValue:
    book = browsing.book_with_id(shop(), book_id)
    try:
        if book.details.removed != (action == "remove"):
            (catalogue.remove_book if action == "remove" else catalogue.restore_book)(shop(), book_id)
    except ShopError as error:
        forms.show_error(error)
        return show(book_id)
    return _done(f"Removed “{book.title}” from sale." if action == "remove" else f"Put “{book.title}” on sale.", book)


@blueprint.post("/<book_id>/cover")
@forms.upload_limit(cover_images.FILE_BYTES_MAX + 10_000)
def set_cover(book_id: str) -> ResponseReturnValue:
    book = browsing.book_with_id(shop(), book_id)
    try:
        if forms.text("cover_seen") != book.details.cover:
            raise InvalidInputError("the cover has changed since you opened this page: check it, and try again")
        if "clear" in request.form:
            covers.clear_cover(shop(), book_id)
            return _done(f"Removed the cover of “{book.title}”.", book)
        if not (image := request.files.get("image")):
            raise InvalidInputError("choose an image")
        covers.set_cover(shop(), book_id, image.stream)
    except ShopError as error:
        forms.show_error(error, "image")
        return show(book_id)
    return _done(f"Uploaded a cover for “{book.title}”.", book)


@blueprint.get("/covers/<digest>.webp")
def cover(digest: str) -> ResponseReturnValue:
    headers = {"Content-Type": "image/webp", "Cache-Control": "private, max-age=31536000, immutable"}
    return covers.read_cover(shop(), digest), headers


def _typed() -> dict[str, str]:
    fields = {name: forms.text(name) for name in LABELS}
    if missing := [name for name in ("title", "price", "copies") if not fields[name]]:
        raise FieldsError(dict.fromkeys(missing, "this field is required"))
    # The shop stores a description as one paragraph.
    return fields | {"description": " ".join(filter(None, fields["description"].splitlines()))}


def _save_stock(book_id: str, copies: int, seen: _Seen) -> str:
    """Returns a sentence about the change, or "" if there was none."""
    try:
        book = stock.set_stock(shop(), book_id, copies, seen.baseline, request_id=forms.form_token())
    except RefusedError:
        # The error names the current stock, so the owner's next number starts from there, as a new request.
        seen.baseline = stock.Baseline.of(browsing.book_with_id(shop(), book_id))
        forms.renew_token()
        raise
    difference = copies - seen.baseline.copies
    return f"Changed the stock of “{book.title}” by {difference:+,} to {book.copies:,}." if book else ""


def _seen() -> _Seen:
    try:
        seen = msgspec.json.decode(forms.text("seen"), type=_Seen)
        return _Seen({name: seen.fields[name] for name in LABELS}, seen.baseline)
    except (msgspec.DecodeError, KeyError):
        abort(400)


def _show_error(error: ShopError) -> None:
    if not isinstance(error, FieldsError):
        forms.show_error(error)
        return
    for name, problem in error.problems.items():
        forms.show_error(f"{LABELS.get(name, name)}: {problem}", name)


def _url(book: ShopBook) -> str:
    return url_for(".show", book_id=book.book_id)


def _done(message: str, book: ShopBook) -> ResponseReturnValue:
    return forms.done(message, _url(book), link=_url(book))
