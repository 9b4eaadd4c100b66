"""Checks the facts in a text for people, so that a test survives a change of its wording."""

import re

# On a whole page, a fact that is further from the one before belongs to another message.
GAP_MAX = 100


class Containing:
    """Equals a text that has these facts in this order, close to each other. "4 copies" is not in "14 copies"."""

    def __init__(self, *facts: str) -> None:
        self._facts = facts
        self._pattern = re.compile(f".{{0,{GAP_MAX}}}".join(map(_with_whole_numbers, facts)), re.DOTALL)

    def __eq__(self, text: object) -> bool:
        return isinstance(text, str) and self._pattern.search(text) is not None

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        return f"Containing({', '.join(map(repr, self._facts))})"


def _with_whole_numbers(fact: str) -> str:
    before = r"(?<!\d)" if fact[0].isdigit() else ""
    after = r"(?!\d)" if fact[-1].isdigit() else ""
    return before + re.escape(fact) + after
