"""Reads the text of a page, and its forms as a browser would send them."""

from dataclasses import dataclass, field
from html.parser import HTMLParser


@dataclass
class Form:
    action: str
    method: str
    fields: dict[str, list[str]] = field(default_factory=dict)
    # Maps the text of each button to its attributes.
    buttons: dict[str, dict[str, str]] = field(default_factory=dict)


class HtmlPage(HTMLParser):
    """`text` is what a person reads, with single spaces. A form without an action is sent to `path`."""

    def __init__(self, html: str, path: str) -> None:
        super().__init__()
        self.path = path
        self.forms: list[Form] = []
        self._form = Form("", "")
        self._words: list[str] = []
        self._opened: dict[str, tuple[dict[str, str], int]] = {}
        self.feed(html)
        self.text = " ".join("".join(self._words).split())

    def form(self, button: str) -> Form:
        found = [form for form in self.forms if button in form.buttons]
        assert found, f"no button {button!r} among {[list(form.buttons) for form in self.forms]}: {self.text}"
        return found[0]

    def value(self, name: str) -> str:
        """Returns the value of the first field with this name."""
        return next(form.fields[name][0] for form in self.forms if name in form.fields)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        given = {name: value or "" for name, value in attrs}
        self._words.append("" if tag in ("a", "strong", "em", "code", "span") else " ")
        self._opened[tag] = (given, len(self._words))
        if tag == "form":
            self._form = Form(given.get("action") or self.path, given.get("method", "get"))
            self.forms.append(self._form)
        elif tag == "input" and "name" in given and given.get("type") != "file":
            if given.get("type") not in ("checkbox", "radio") or "checked" in given:
                self._form.fields.setdefault(given["name"], []).append(given.get("value", ""))
        elif tag == "option" and "select" in self._opened:
            name = self._opened["select"][0].get("name", "")
            if "selected" in given or name not in self._form.fields:
                self._form.fields[name] = [given.get("value", "")]

    def handle_endtag(self, tag: str) -> None:
        given, start = self._opened.pop(tag, ({}, 0))
        if tag == "button":
            self._form.buttons.setdefault(" ".join("".join(self._words[start:]).split()), given)
        elif tag == "textarea":
            self._form.fields[given["name"]] = ["".join(self._words[start:]).removeprefix("\n")]
        elif tag == "form":
            self._form = Form("", "")

    def handle_data(self, data: str) -> None:
        self._words.append(data)
