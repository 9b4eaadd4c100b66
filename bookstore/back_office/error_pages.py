"""The pages for errors that a view does not handle itself."""

from typing import Final

from flask import Flask, g, render_template, request
from flask.typing import ResponseReturnValue
from flask_wtf.csrf import CSRFError
from werkzeug.exceptions import HTTPException, RequestEntityTooLarge

from bookstore.back_office import forms
from bookstore.operation.confirmation import UnconfirmedError
from bookstore.shop.errors import ShopError
from utils.observe import bugs
from utils.observe.logging import get_logger

log = get_logger()
_TITLES: Final = {404: "Not found", 503: "Temporarily unavailable"}
_MESSAGES: Final = {404: "This page does not exist.", 405: "This address cannot be opened directly."}


def install(app: Flask) -> None:
    app.register_error_handler(UnconfirmedError, _ask_for_confirmation)
    app.register_error_handler(ShopError, _shop_error)
    app.register_error_handler(HTTPException, _http_error)
    app.register_error_handler(Exception, _defect)


def _ask_for_confirmation(error: UnconfirmedError) -> ResponseReturnValue:
    """The page sends the same form again, with the field `confirm`."""
    g.errors, g.is_error_page = [], True
    fields = [(name, value) for name, value in request.form.items(multi=True) if name != "confirm"]
    page = render_template("confirmation.html", error=error, message=forms.error_text(error), fields=fields)
    return page, forms.status_of(error)


def _shop_error(error: ShopError) -> ResponseReturnValue:
    status = forms.status_of(error)
    if status == 503:
        log.warning("a call to the shop failed", endpoint=request.endpoint, code=error.code)
    return _page(status, forms.error_text(error), may_retry=status == 503)


def _http_error(error: HTTPException) -> ResponseReturnValue:
    status = error.code or 500
    if isinstance(error, CSRFError):
        # A new login replaces the CSRF token. A login form is never offered again, because it holds a password.
        if g.get("has_menu") and forms.is_from_own_page():
            return _page(status, "This form is from an earlier session, so it has not been saved yet.", is_own=True)
        return _page(status, "This form has expired, and nothing was changed. Go back, reload the page and try again.")
    if isinstance(error, RequestEntityTooLarge):
        limit = f"{(request.max_content_length or 0) / 1e6:.3g} MB"
        return _page(status, f"The form or its file is too large, and nothing was changed. The limit is {limit}.")
    return _page(status, _MESSAGES.get(status, "The request is not valid, and nothing was changed."))


def _defect(error: Exception) -> ResponseReturnValue:
    log.error("a page failed", endpoint=request.endpoint, **bugs.fields_without_message(error))
    return _page(500, "Something went wrong in the back office. Its log has the details.", may_retry=True)


def _page(status: int, message: str, *, may_retry: bool = False, is_own: bool = False) -> ResponseReturnValue:
    """If `may_retry`, the page can send the same form again, so that nothing has to be typed twice."""
    g.errors, g.is_error_page = [], True
    # A form is offered again only after the login, and only if it passed the CSRF check or `is_own` vouches for it.
    is_offered = is_own or (may_retry and "form_key" in g)
    fields = list(request.form.items(multi=True)) if is_offered else None
    # A page cannot hold a chosen file, so it asks for the file again.
    files = {name: file.filename for name, file in request.files.items() if file} if is_offered else {}
    title = _TITLES.get(status, "That did not work")
    page = render_template("error.html", title=title, message=message, may_retry=may_retry, fields=fields, files=files)
    return page, status
