"""Joins the parts of a title as release 2.0 did, which left some of them out.

Catalogues still have books under these titles. An import looks for them too, so that it does not add such a book again.
"""

from bookstore.shop.book_lists.titles import VOLUME, append_subtitle, has_words, marker_of
from utils.catalogue.volumes import volumes_of


def joined(title: str, volume: str, heading: str, subtitle: str) -> str:
    return with_subtitle(_with_volume(title, volume, heading) if volume else title, subtitle)


def with_subtitle(title: str, subtitle: str) -> str:
    return title if not subtitle or has_words(title, subtitle) else append_subtitle(title, subtitle)


def _with_volume(title: str, volume: str, heading: str) -> str:
    found = VOLUME.fullmatch(volume)
    if found is None:
        return title if has_words(title, volume) else f"{title}, {volume}"
    number = found["number"].lstrip("0") if found["number"].isdecimal() else found["number"]
    if not number or title.endswith(f" {number}") or any(f"{each.first:g}" == number for each in volumes_of(title)):
        return title
    return f"{title}, {volume}" if found["marker"] else f"{title}, {marker_of(heading)} {number}"
