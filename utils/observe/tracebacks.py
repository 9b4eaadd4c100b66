"""Reduces a logged traceback to one line: the exception, its place in our code, and the order."""

import re
from pathlib import Path
from typing import Final, NamedTuple

from utils.observe import log_text
from utils.source import PACKAGES, ROOT

_CHAIN: Final = re.compile(r"^(?:During handling of the above|The above exception was the direct).*", re.MULTILINE)
# An exception group draws a margin beside its members, and a rule after each of them.
_END_OF_MEMBER: Final = re.compile(r"^ +\+--.*", re.MULTILINE)
_GROUP_MARGIN: Final = re.compile(r"^ +[|+] ", re.MULTILINE)
_START_OF_MEMBER: Final = re.compile(r"^ +\+-\+-.*", re.MULTILINE)
# A frame is followed by its source. The place of a syntax error has the same form.
_FRAME: Final = re.compile(r'^  File "(.*)", line (\d+)', re.MULTILINE)
_STACK: Final = re.compile(r"^(?:Traceback |  File ).*\n(?:  .*\n)*", re.MULTILINE)
_MODULE_PATH: Final = re.compile(r"^[\w.]+\.(?=\w+(: |$))")


class TracebackSummary(NamedTuple):
    # The exception's class and message.
    exception: str
    # "file:line", or "" if the traceback has no frame.
    place: str
    order_id: str

    @property
    def kind(self) -> str:
        return self.exception.partition(":")[0]

    def __str__(self) -> str:
        details = [self.place] if self.place else []
        if self.order_id:
            details.append(f"order {self.order_id}")
        line = f"{self.exception} ({', '.join(details)})" if details else self.exception
        return log_text.printable(line)


def summarize(traceback: str, order_id: str = "") -> TracebackSummary:
    text = _innermost(traceback)
    exception = _STACK.split(text)[-1].strip().replace("\n", " ")
    return TracebackSummary(_MODULE_PATH.sub("", exception), _place(text), order_id)


def _innermost(traceback: str) -> str:
    """Returns the traceback of the last exception in a chain. If that is a group, returns that of its first leaf."""
    last = _CHAIN.split(traceback)[-1]
    up_to_first_leaf = _END_OF_MEMBER.split(last)[0]
    leaf = _START_OF_MEMBER.split(up_to_first_leaf)[-1]
    if leaf == last:
        return last
    return _CHAIN.split(_GROUP_MARGIN.sub("", leaf))[-1]


def _place(traceback: str) -> str:
    """Prefers the last frame in our code, because a library usually raises for its caller's mistake."""
    frames = _FRAME.findall(traceback)
    for file, line in reversed(frames):
        if any(Path(file).is_relative_to(ROOT / package) for package in PACKAGES):
            return f"{Path(file).relative_to(ROOT)}:{line}"
    return ":".join(frames[-1]) if frames else ""
