"""Holds the state that the lab's page shows. The state has named parts, and each part is sent only when it changes."""

import asyncio
from collections.abc import AsyncGenerator
from pathlib import Path
from typing import Any, Final

import msgspec

from lab.timeline import Timeline

# Changes within this interval are batched into one event.
GATHER_S: Final = 0.05


class Audience:
    """Counts viewers. Each viewer stays inside a `with audience:` block for as long as it is watching.

    `some` and `none` are asyncio events: `some` is set while anyone is watching, and `none` while nobody is.
    """

    def __init__(self) -> None:
        self._count = 0
        self.some = asyncio.Event()
        self.none = asyncio.Event()
        self.none.set()

    def __enter__(self) -> None:
        self._count += 1
        self.some.set()
        self.none.clear()

    def __exit__(self, *_: object) -> None:
        self._count -= 1
        if not self._count:
            self.some.clear()
            self.none.set()


class Board:
    def __init__(self, recording_file: Path | None = None) -> None:
        self.timeline = Timeline(recording_file, self._announce)
        # Counts the open lab pages, so that the lab can stop polling the bookstore when there are none.
        self.pages = Audience()
        self._parts: dict[str, tuple[int, Any]] = {}
        self._version = 0
        self._changed = asyncio.Event()

    def __getitem__(self, name: str) -> Any:
        return self._parts[name][1]

    def put(self, name: str, value: Any) -> None:
        """`value` is anything that msgspec can turn into JSON."""
        value = msgspec.to_builtins(value)
        if name in self._parts and self._parts[name][1] == value:
            return
        self._version += 1
        self._parts[name] = (self._version, value)
        self._announce()

    def _announce(self) -> None:
        changed, self._changed = self._changed, asyncio.Event()
        changed.set()

    async def changes(self) -> AsyncGenerator[dict[str, Any], None]:
        """Yields the whole board, then each part that changes. A slow reader gets only a part's newest value.

        The part "recorded" is different: it lists the timeline's next events, which the reader appends to its own.
        """
        with self.pages:
            seen = 0
            recorded, number = self.timeline.present(), self.timeline.number
            while True:
                changed = self._changed
                news = {name: value for name, (version, value) in self._parts.items() if version > seen}
                if recorded:
                    news["recorded"] = recorded
                if news:
                    seen = self._version
                    yield news
                else:
                    await changed.wait()
                    await asyncio.sleep(GATHER_S)
                recorded, number = self.timeline.since(number), self.timeline.number
