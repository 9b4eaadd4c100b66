"""Says what a log entry contains, for the lab.

Commands hold customer data. So a summary has only the commands' names, the starts of their order ids, and whether a
decision commits. It expects the tagged structs of utils/storage/formats.py, and calls anything else "a command".
"""

import re
from collections.abc import Iterator
from typing import Final

import msgspec

from utils.raft.core.messages import LogEntry, LogEntryKind

# Decoding a larger entry, such as an imported catalogue, would delay the leader's heartbeats.
_BYTES_MAX: Final = 64 * 1024
_LISTED_MAX: Final = 3
_ORDER_ID: Final = re.compile(r"[0-9a-f]{32}")
_UNKNOWN: Final = "a command"


def summary_of(entry: LogEntry) -> str:
    """Returns a text such as "RecordDecision: commit order 4f1d2c3b". Never raises."""
    if entry.kind is not LogEntryKind.COMMAND:
        return "no-op" if entry.kind is LogEntryKind.NO_OP else "configuration"
    if len(entry.data) > _BYTES_MAX:
        return "a large command"
    try:
        decoded = msgspec.msgpack.decode(entry.data[1:])
    except (ValueError, TypeError, RecursionError):
        return _UNKNOWN
    return _listed([_command(each) for each in (decoded if isinstance(decoded, list) else [decoded])], "; ") or _UNKNOWN


def _command(command: object) -> str:
    name = command.get("type") if isinstance(command, dict) else None
    if not isinstance(name, str) or not name.isidentifier():
        return _UNKNOWN
    orders = list(dict.fromkeys(_orders(command)))
    return f"{name}: {_listed(orders, ', ')}" if orders else name


def _orders(value: object, verb: str = "") -> Iterator[str]:
    if isinstance(value, dict):
        if isinstance(commit := value.get("commit"), bool):
            verb = "commit " if commit else "abort "
        if isinstance(order_id := value.get("order_id"), str) and _ORDER_ID.fullmatch(order_id):
            yield f"{verb}order {order_id[:8]}"
            return
        value = list(value.values())
    if isinstance(value, list):
        for part in value:
            yield from _orders(part, verb)


def _listed(texts: list[str], separator: str) -> str:
    more = len(texts) - _LISTED_MAX
    return separator.join(texts[:_LISTED_MAX]) + (f" and {more} more" if more > 0 else "")
