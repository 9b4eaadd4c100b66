"""The shop's settings, and a new shop's checklist.

| what happens | outcome |
|---|---|
| A change has consequences, such as going live. | The form returns with the preview, which must be confirmed. |
| The same section was changed after the form was opened. | Likewise. Changes to other sections are kept. |
| Anything changes between the preview and its confirmation. | The new preview must be confirmed. |
| The database or the queue is unavailable. | The form keeps what was typed, and saving again completes the change. |
"""

import hashlib
from collections.abc import Sequence
from functools import partial
from typing import Final

import msgspec
from flask import Blueprint, Response, abort, g, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from bookstore.back_office import forms
from bookstore.back_office.context import display_settings, shop
from bookstore.back_office.pages import settings_words as words
from bookstore.shop import catching_up, settings, storage
from bookstore.shop.books.cover_images import FILE_BYTES_MAX
from bookstore.shop.books.publishers import books_by_publisher
from bookstore.shop.checks import delivery_prices, duties
from bookstore.shop.checks.settings_checklist import checklist
from bookstore.shop.errors import InvalidInputError, RefusedError, ShopError
from bookstore.shop.settings import SettingsPreview
from bookstore.shop.settings_file import featured, form, logo
from bookstore.shop.settings_file.reading import InvalidSettingsError
from utils.i18n.countries import country_name
from utils.settings.country import home_country
from utils.settings.schema import Publisher, ShopSettings, publisher_key

blueprint = Blueprint("settings", __name__, url_prefix="/settings")
_SECTION = f"/<any({', '.join(form.SECTIONS)}):section>"
# For each setting that holds an image: the name of its fields in the form, and how it is converted.
_IMAGES: Final = {"logo": ("logo", logo.LOGO), "notice.image": ("notice", logo.GRAPHIC)}
_PUBLISHERS_SHOWN: Final = 20


class Review(msgspec.Struct, frozen=True):
    preview: SettingsPreview
    warnings: Sequence[str]
    is_stale: bool

    @property
    def digest(self) -> str:
        """A confirmation counts only for the preview that the owner has seen."""
        return hashlib.sha256(msgspec.json.encode((self.preview.changes, self.warnings, self.is_stale))).hexdigest()


@blueprint.get("/")
def index() -> str:
    current = _current()
    found = {duty.rule.check: duty for duty in duties.duties(current, partial(books_by_publisher, shop()))}
    steps = msgspec.structs.asdict(checklist(shop(), current)) | {check: it.is_met for check, it in found.items()}
    if current.is_live and all(steps.values()) and "guide" not in request.args:
        return edit("details")
    return render_template(
        "settings/checklist.html",
        steps=steps,
        duties=found,
        country=country_name(home_country(current) or ""),
        till_warning=duties.till_warning(current),
        disclaimer=duties.DISCLAIMER,
        words=words,
        is_live=current.is_live,
    )


@blueprint.get("/notice.png")
def notice_image() -> Response:
    return Response(display_settings().notice.image or abort(404), mimetype="image/png")


@blueprint.get("/catch-up")
def catch_up() -> ResponseReturnValue:
    if not _current().is_catching_up:
        return redirect(url_for("today.index"))
    return render_template("settings/catch_up.html", catching_up=catching_up, words=words, is_live=True)


@blueprint.post("/catch-up")
def reopen() -> ResponseReturnValue:
    settings.reopen(shop(), confirm=forms.text("confirm"))
    return forms.done("Reopened the shop.", url_for("today.index"))


@blueprint.get(_SECTION)
def edit(section: str) -> str:
    current = _current()
    fields = form.fields_of(current, section) | {"seen": form.fingerprint(current, section)}
    if section == "publishers":
        return _edit_publishers(current, fields["seen"])
    if section == "delivery":
        return _render(section, fields, price_warnings=delivery_prices.warnings(current))
    if "featured" in fields:
        fields["featured"] = "\n".join(featured.names_of(shop(), current.featured))
    return _render(section, fields)


@blueprint.post(_SECTION)
# A file that is somewhat too large gets its error beside the field, and the rest of the form is kept.
@forms.upload_limit(10 * FILE_BYTES_MAX)
def save(section: str) -> ResponseReturnValue:
    fields = request.form.to_dict()
    try:
        fields |= _new_images()
        review = _review(section, fields)
        if (review.warnings or review.is_stale) and forms.text("confirmed") != review.digest:
            if review.is_stale:
                forms.show_error(RefusedError("these settings were changed after you opened the page"))
            return _render(section, fields, review)
        settings.apply_settings(shop(), review.preview, keep_prices=True, confirm=forms.text("confirm"))
    except InvalidSettingsError as error:
        for field, cause in error.problems.items():
            forms.show_error(words.problem(field, cause, section), field)
    except storage.ConflictError:
        forms.show_error(RefusedError("something else changed at the same moment, so nothing was saved: save again"))
    except ShopError as error:
        forms.show_error(error)
    else:
        here = url_for(".edit", section=section)
        return forms.done(words.saved(review.preview, section), here, link=here)
    return _render(section, fields)


def _edit_publishers(current: ShopSettings, seen: str) -> str:
    books, wanted = books_by_publisher(shop()), request.args.get("q", "").strip()
    listed = (*(Publisher(name, "", "") for name in books.without_address(current)), *current.publishers)
    found = [each for each in listed if publisher_key(wanted) in publisher_key(each.name)]
    fields = form.publisher_fields(found[:_PUBLISHERS_SHOWN]) | {"seen": seen}
    return _render("publishers", fields, books=books, hidden_count=len(found[_PUBLISHERS_SHOWN:]))


def _new_images() -> dict[str, str]:
    """Returns the field of each image that the form uploads or removes. An upload takes precedence."""
    fields = {}
    for key, (name, kind) in _IMAGES.items():
        if file := request.files.get(f"{name}_file"):
            try:
                fields[key] = logo.to_data_url(kind.encode(file.stream))
            except InvalidInputError as error:
                raise InvalidInputError(str(error), argument=f"{name}_file") from None
        elif f"remove_{name}" in request.form:
            fields[key] = forms.text(key)
    return fields


def _current() -> ShopSettings:
    """Damaged settings count as the defaults, so that they can be entered again."""
    stored = storage.read_stored_settings(shop(), may_be_damaged=True)
    g.settings_are_damaged = stored.is_damaged
    return stored.settings


def _review(section: str, fields: form.Fields) -> Review:
    current = _current()
    preview = settings.preview_settings(shop(), form.read_form(current, section, fields))
    if preview.before != current:
        raise storage.ConflictError("the settings changed between two reads")
    settings.check_settings(preview, keep_prices=True)
    # A form that changes nothing may be the repetition of one whose response was lost.
    is_stale = bool(preview.changes) and forms.text("seen") != form.fingerprint(current, section)
    return Review(preview, list(words.warnings(shop(), preview)), is_stale)


def _render(section: str, fields: form.Fields, review: Review | None = None, **values: object) -> str:
    return render_template(
        f"settings/{section}.html",
        section=section,
        fields=fields,
        review=review,
        is_live=display_settings().is_live,
        language_notice=settings.language_notice(display_settings().locale),
        words=words,
        form=form,
        **values,
    )
