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

import msgspec
from flask import Blueprint, g, render_template, request, url_for
from flask.typing import ResponseReturnValue

from bookstore.back_office import forms
from bookstore.back_office.context import display_settings, shop
from bookstore.back_office.pages import settings_words as words
from bookstore.shop import settings, storage
from bookstore.shop.books.cover_images import FILE_BYTES_MAX
from bookstore.shop.checks.settings_checklist import checklist
from bookstore.shop.errors import InvalidInputError, RefusedError, ShopError
from bookstore.shop.settings import SettingsPreview
from bookstore.shop.settings_file import featured, form
from bookstore.shop.settings_file.logo import encode_logo, to_data_url
from bookstore.shop.settings_file.reading import InvalidSettingsError
from utils.domain.settings import ShopSettings

blueprint = Blueprint("settings", __name__, url_prefix="/settings")
_SECTION = f"/<any({', '.join(form.SECTIONS)}):section>"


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
    if current.is_live:
        return edit("details")
    steps = msgspec.structs.asdict(checklist(shop(), current))
    return render_template("settings/checklist.html", steps=steps, words=words, is_live=False)


@blueprint.get(_SECTION)
def edit(section: str) -> str:
    current = _current()
    fields = form.fields_of(current, section) | {"seen": form.fingerprint(current, section)}
    if "featured" in fields:
        fields["featured"] = "\n".join(featured.names_of(shop(), current.featured))
    return _render(section, fields)


@blueprint.post(_SECTION)
# A file that is somewhat too large gets its error beside the field, and the rest of the form is kept.
@forms.upload_limit(10 * FILE_BYTES_MAX)
def save(section: str) -> ResponseReturnValue:
    fields = request.form.to_dict()
    try:
        fields |= _new_logo()
        review = _review(section, fields)
        if (review.warnings or review.is_stale) and forms.text("confirmed") != review.digest:
            if review.is_stale:
                forms.show_error(RefusedError("these settings were changed after you opened the page"))
            return _render(section, fields, review)
        settings.apply_settings(shop(), review.preview, keep_prices=True)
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


def _new_logo() -> dict[str, str]:
    """Returns the field "logo" if the form uploads or removes the logo. An upload takes precedence."""
    if file := request.files.get("logo_file"):
        try:
            return {"logo": to_data_url(encode_logo(file.stream))}
        except InvalidInputError as error:
            raise InvalidInputError(str(error), argument="logo_file") from None
    return {"logo": forms.text("logo")} if "remove_logo" in request.form else {}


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
    # A form that changes nothing may be the repetition of one whose response was lost.
    is_stale = bool(preview.changes) and forms.text("seen") != form.fingerprint(current, section)
    return Review(preview, list(words.warnings(shop(), preview)), is_stale)


def _render(section: str, fields: form.Fields, review: Review | None = None) -> str:
    return render_template(
        f"settings/{section}.html",
        section=section,
        fields=fields,
        review=review,
        is_live=display_settings().is_live,
        language_notice=settings.language_notice(display_settings().locale),
        words=words,
        form=form,
    )
