"""The log for people (LOG_FORMAT=text). Its columns are the UTC time, the level, the node, the order and the message.

    09:30:24.543102 INFO  order_executor_1         37d2153c decided                 epoch=1 attempt=1 commit=true

Logged text may come from users, so it cannot start a line or send a control sequence to the terminal.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

from utils.clocks.history import VERIFYING_HOSTS, host_order

_NODE_WIDTH: Final = len("transaction_verification")
ORDER_WIDTH: Final = 8
_MESSAGE_WIDTH: Final = 22
_LABELS: Final = {"debug": "DEBUG", "info": "INFO", "warning": "WARN", "error": "ERROR", "critical": "FATAL"}
_LEVELS: Final = {label: level for level, label in _LABELS.items()}
# These fields have a place of their own, or are long ids that only programs need.
_NOT_LISTED: Final = frozenset(
    {"timestamp", "level", "node_id", "event", "exception", "service", "run", "trace_id", "span_id"}
)
_EMPTY: Final[tuple[object, ...]] = (None, "", [], (), {})
_NEEDS_NO_QUOTES: Final = re.compile(r"[\w.:/@+*<>-]+")
_TRACEBACK_MARGIN: Final = "    | "
# Two spaces end the message.
_LINE: Final = re.compile(r"[\d:.]{15} (?P<label>[A-Z]+) +\S+ +(?P<order>\S+) +(?P<event>.*?)(  .*)?")


def render(entry: Mapping[str, Any]) -> str:
    """Returns the line for a log entry, followed by its traceback, if it has one."""
    time = entry["timestamp"].partition("T")[2].removesuffix("Z")
    label = _LABELS.get(entry["level"], "INFO")
    node = _word(entry["node_id"])
    order = _word(entry.get("order_id") or "-")[:ORDER_WIDTH]
    message = printable(" ".join(str(entry["event"]).split()))
    columns = f"{time} {label:5} {node:{_NODE_WIDTH}} {order:{ORDER_WIDTH}} {message:{_MESSAGE_WIDTH}}"
    line = f"{columns}  {_pairs(_listed_fields(entry))}".rstrip()
    traceback = [_TRACEBACK_MARGIN + printable(each) for each in str(entry.get("exception", "")).splitlines()]
    return "\n".join((line, *traceback)) + "\n"


def render_output(time: str, node: str, output: str) -> str:
    """Returns the lines for output that is no log entry, as from `print`. It has no level and no order."""
    columns = f"{time} {'-':5} {_word(node):{_NODE_WIDTH}} {'-':{ORDER_WIDTH}}"
    return "".join(f"{columns} {printable(line.expandtabs())}\n" for line in output.split("\n"))


def split_entries(output: str) -> list[str]:
    """Splits a process's output into lines, but keeps each traceback with the line to which it belongs."""
    return re.split(rf"\n(?!{re.escape(_TRACEBACK_MARGIN)})", output)


def parse(text: str) -> dict[str, str]:
    """Returns whichever of `level`, `event`, `order_id` (shortened) and `exception` one item of `split_entries` has."""
    line, *traceback = text.split("\n" + _TRACEBACK_MARGIN)
    entry = {"exception": "\n".join(traceback)} if traceback else {}
    match = _LINE.fullmatch(line)
    if match and match["label"] in _LEVELS:
        entry["level"] = _LEVELS[match["label"]]
        entry["event"] = match["event"]
        if match["order"] != "-":
            entry["order_id"] = match["order"]
    return entry


def _listed_fields(entry: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the fields that follow the message, in their short forms."""
    fields = {name: value for name, value in entry.items() if name not in _NOT_LISTED and value not in _EMPTY}
    # A warning keeps whole ids, because an operator needs them for commands.
    if entry["level"] in ("debug", "info"):
        fields.pop("order_id", None)
        if isinstance(fields.get("order_ids"), list):
            fields["order_ids"] = [str(order_id)[:ORDER_WIDTH] for order_id in fields["order_ids"]]
    clock_names = ["clock", "final_clock"]
    if isinstance(event_clocks := fields.get("event_clocks"), Mapping):
        # "A=[1,1,0,0] B=[1,2,0,0]" replaces the list of events and the last clock.
        del fields["event_clocks"]
        fields.pop("events", None)
        fields.pop("clock", None)
        fields = {**event_clocks, **fields}
        clock_names += event_clocks
    for name in clock_names:
        clock = fields.get(name)
        # A verification's clock becomes a vector, and `hosts` says which entry is whose. Other clocks keep their names.
        if isinstance(clock, Mapping) and clock.keys() <= set(VERIFYING_HOSTS):
            fields[name] = [clock.get(host, 0) for host in VERIFYING_HOSTS]
            fields["hosts"] = VERIFYING_HOSTS
        elif isinstance(clock, Mapping):
            fields[name] = {host: clock[host] for host in sorted(clock, key=host_order)}
    return fields


def _pairs(fields: Mapping[Any, Any]) -> str:
    return " ".join(f"{_value(name)}={_value(value)}" for name, value in fields.items())


def _value(value: object) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, Mapping):
        return "{" + _pairs(value) + "}"
    if isinstance(value, list | tuple):
        return "[" + ",".join(map(_value, value)) + "]"
    # Like the JSON format, this shows an object by its repr, which leaves out its secret fields.
    text = str(value) if isinstance(value, str) else repr(value)
    if _NEEDS_NO_QUOTES.fullmatch(text):
        return text
    escaped = text.replace("\\", "\\\\").replace('"', '\\"')
    return f'"{printable(escaped)}"'


def _word(value: object) -> str:
    """Returns text that cannot shift the columns after it."""
    return printable(str(value)).replace(" ", "_")


def printable(text: str) -> str:
    """Escapes line breaks, control characters and marks that change the direction of text."""
    if text.isprintable():
        return text
    return "".join(each if each.isprintable() else each.encode("unicode_escape").decode() for each in text)
