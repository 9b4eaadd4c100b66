"""The Activity page: who changed what in the back office, and when."""

from typing import Final

from flask import Blueprint, render_template, request

from bookstore.back_office.context import office

blueprint = Blueprint("activity", __name__, url_prefix="/activity")
PAGE_SIZE: Final = 50


@blueprint.get("/")
def index() -> str:
    before = request.args.get("before", 0, type=int)
    entries = office().store.activity(PAGE_SIZE + 1, before if 0 < before < 2**62 else None)
    older = entries[PAGE_SIZE - 1].id if len(entries) > PAGE_SIZE else None
    return render_template("activity.html", entries=entries[:PAGE_SIZE], older=older)
