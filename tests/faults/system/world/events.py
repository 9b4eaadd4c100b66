"""What happened in a run: faults, the services' log lines, and the output of commands."""

import asyncio
import traceback
import zlib
from collections.abc import Callable
from typing import Any, NamedTuple

from tests.faults.system.world.loop import SystemLoop, current_process


class Event(NamedTuple):
    at_s: float
    source: str
    text: str
    fields: dict[str, Any]

    def __str__(self) -> str:
        fields = " ".join(f"{name}={value}" for name, value in self.fields.items())
        return f"{self.at_s:8.3f} {self.source:17} {self.text}  {fields}".rstrip()


class Events:
    def __init__(self, loop: SystemLoop) -> None:
        self._loop = loop
        self.all: list[Event] = []
        # An alarm fails the run, unless it begins with one of these texts.
        self.expected_alarms: set[str] = set()
        self._awaited: dict[asyncio.Future[Event], tuple[str, ...]] = {}

    def add(self, source: str, text: str, /, **fields: Any) -> None:
        event = Event(self._loop.now_s, source, text, fields)
        self.all.append(event)
        for future, texts in self._awaited.items():
            if text in texts and not future.done():
                future.set_result(event)

    async def next(self, *texts: str, within_s: float) -> Event | None:
        """Returns the next event with one of these texts, in the loop's next iteration, or None after `within_s`."""
        future: asyncio.Future[Event] = self._loop.create_future()
        self._awaited[future] = texts
        try:
            async with asyncio.timeout(within_s):
                return await future
        except TimeoutError:
            return None
        finally:
            del self._awaited[future]

    def fail(self, why: str) -> None:
        """Ends the run, from any task or callback."""
        if self._loop.failure is None:
            self._loop.failure = AssertionError(why)

    def log_method(self, level: str) -> Callable[..., None]:
        """Returns the replacement for one method of the services' logger."""

        def log(_logger: object, text: str, /, **fields: Any) -> None:
            source = current_process().name
            self.add(source, text, **fields)
            if level == "exception":
                self.fail(f"{source} logged an exception: {text}\n{traceback.format_exc()}")
            if text == "a task failed":
                self.fail(f"a task of {source} failed: {fields['exc_info']!r}")
            if text.startswith("alarm") and not text.startswith(tuple(self.expected_alarms)):
                self.fail(f"{source} raised a false {text} {fields}")

        return log

    def trace(self) -> int:
        """Returns a checksum of who did something in which microsecond. A replay has the same one."""
        moments = [(event.at_s, event.source) for event in self.all]
        return zlib.crc32(repr(moments).encode())
