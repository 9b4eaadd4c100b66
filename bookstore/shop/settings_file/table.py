"""Reads the keys of TOML tables, and collects every problem instead of stopping at the first."""

import difflib
import re
from collections.abc import Callable, Collection, Mapping
from typing import Any, Final

from bookstore.shop.settings_file.problems import SettingsProblem, problem, problem_of
from bookstore.shop.settings_file.values import quoted
from utils.domain import spelling

Parse = Callable[[Any], object]

# Matches a Stripe key, a webhook secret, a URL with a password, and a private key.
_SECRET_VALUE: Final = re.compile(
    r"\b[sr]k_(live|test)_\w|\bwhsec_\w|://[^\s/:]{0,200}:[^\s/]{1,200}@|PRIVATE KEY-----"
)
_SECRET_KEY: Final = re.compile(r"secret|password|token|smtp|(\b|_|api)key$", re.IGNORECASE)


class SettingsTable:
    """`path` is the table's name in messages, and `number` is its place in an array of tables.

    All tables of a file share `problems`, which maps keys to causes.
    """

    def __init__(
        self, content: Mapping[str, Any], path: str, problems: dict[str, SettingsProblem], number: int = 0
    ) -> None:
        self.content = content
        self.path = path
        self.number = number
        self._problems = problems

    def refuse(self, key: str, cause: SettingsProblem) -> None:
        """Keeps only a key's first problem, because later problems are usually its consequences."""
        self._problems.setdefault(self._name(key), cause)

    def is_refused(self, key: str) -> bool:
        return self._name(key) in self._problems

    def has(self, key: str) -> bool:
        """An empty text counts as absent."""
        value = self.content.get(key, "")
        return not isinstance(value, str) or bool(spelling.line(value))

    def read(self, parsers: Mapping[str, Parse], tables: Collection[str] = ()) -> dict[str, Any]:
        """Returns the valid values by key. Refuses every key that is in neither `parsers` nor `tables`."""
        values = {}
        for key, value in self.content.items():
            if key in tables:
                continue
            try:
                if _SECRET_VALUE.search(f"{key} {value}") or _SECRET_KEY.search(key):
                    self.refuse(key, problem("secret"))
                elif key not in parsers:
                    self.refuse(key, self._unknown(key, [*parsers, *tables]))
                elif self.has(key):
                    values[key] = parsers[key](value)
            except ValueError as error:
                self.refuse(key, problem_of(error))
        return values

    def table(self, key: str) -> "SettingsTable":
        """Returns an empty table if the key is absent."""
        content = self.content.get(key, {})
        if not isinstance(content, dict):
            self.refuse(key, problem("not_table", key=self._name(key)))
            content = {}
        return SettingsTable(content, self._name(key), self._problems)

    def tables(self, key: str) -> list["SettingsTable"]:
        """Returns an array of tables. Messages count them from 1. A None, which only a form has, skips a number."""
        content = self.content.get(key, [])
        if not isinstance(content, list) or not all(isinstance(each, dict | None) for each in content):
            self.refuse(key, problem("not_tables", key=self._name(key)))
            return []
        numbered = ((number, each) for number, each in enumerate(content, 1) if each is not None)
        return [
            SettingsTable(each, f"{self._name(key)}[{number}]", self._problems, number) for number, each in numbered
        ]

    def _name(self, key: str) -> str:
        if _SECRET_VALUE.search(key):
            key = "(hidden)"
        elif not re.fullmatch(r"[\w*-]{1,60}", key):
            key = quoted(key)
        return f"{self.path}.{key}" if self.path else key

    def _unknown(self, key: str, known: Collection[str]) -> SettingsProblem:
        by_lower_case = {name.lower(): name for name in known}
        if similar := difflib.get_close_matches(key.lower(), by_lower_case, 1):
            return problem("misspelled_key", similar=by_lower_case[similar[0]])
        # In TOML, a key belongs to the nearest table header above it, whatever empty lines lie between.
        position = ". The shop's own keys go above the first [table]" if self.path else ""
        return problem("unknown_key", known=", ".join(known), hint=position)
