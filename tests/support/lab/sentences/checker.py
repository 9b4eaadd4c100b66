"""Matches a sentence with its check, and has what the checks share."""

import re
from collections.abc import Callable, Iterable
from itertools import pairwise

from tests.support.lab.logs import ROLE, Line, Logs
from utils.cluster.topology import PAYMENT

QUEUE, EXECUTORS, DATABASE = "order_queue", "order_executor", "db_node"
VOTED, CARRIED_OUT = "answered a prepare", "carried out a decision"
PARTICIPANTS = (DATABASE, PAYMENT)
# What may stand for each placeholder of a sentence, and how it is parsed.
_SLOTS: dict[str, tuple[str, Callable[[str], object]]] = {
    "node": (r"[\w-]+\d", str),
    "order": (r"[0-9a-f]{8}|\d{3,}-\d{3}", str),
    "list": (r"[\w-]+(?:, [\w-]+)*(?: and [\w-]+)?", lambda text: re.split(", | and ", text)),
    "word": (r"\w+", str),
    "clock": (r"\[[\d\s]+\]", lambda text: [int(count) for count in text[1:-1].split()]),
    "n": (r"\d+", int),
    "s": (r"\d+\.\d s", lambda text: float(text[:-2]) * 1_000),
}
_CHECKS: dict[str, Callable[..., None]] = {}


def check_sentences(sentences: Iterable[str], logs: Logs) -> None:
    """Raises AssertionError for a sentence that the logs do not confirm, or for which there is no check."""
    for sentence in sentences:
        matches = [(template, match) for template in _CHECKS if (match := re.fullmatch(_pattern(template), sentence))]
        assert len(matches) == 1, f"there is no check for {sentence!r}"
        ((template, match),) = matches
        slots = re.findall(r"<(\w+)>", template)
        try:
            _CHECKS[template](logs, *(_SLOTS[slot][1](text) for slot, text in zip(slots, match.groups(), strict=True)))
        except (AssertionError, IndexError, ValueError) as error:
            raise AssertionError(f"the logs do not confirm {sentence!r}: {error}") from error


def _pattern(template: str) -> str:
    return re.sub(r"<(\w+)>", lambda slot: f"({_SLOTS[slot[1]][0]})", re.escape(template))


def says(template: str) -> Callable[[Callable[..., None]], None]:
    return lambda check: _CHECKS.__setitem__(template, check)


def in_order(*lines: Line) -> None:
    for earlier, later in pairwise(lines):
        assert earlier["at_ms"] <= later["at_ms"], f"{later} is before {earlier}"


def committed_terms(logs: Logs, participant: str, order_id: str) -> set[int]:
    return {line["epoch"] for line in logs.all(participant, CARRIED_OUT, order_id=order_id, commit=True)}


def outcome(logs: Logs, order_id: str) -> str | None:
    """Returns None only after an election, because a leader that is deposed just then does not log the outcome."""
    if not logs.all(QUEUE, "order completed", order_id=order_id) and logs.all(QUEUE, ROLE):
        return None
    return str(logs.first(QUEUE, "order completed", order_id=order_id)["state"])
