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

    `some` and `none` are asyncio events: `some` is set while anyone is watching, and `none` while nobody is. Each new
    viewer sets `arrived`.
    """

    def __init__(self) -> None:
        self._count = 0
        self.some = asyncio.Event()
        self.none = asyncio.Event()
        self.none.set()
        self.arrived = asyncio.Event()

    def __enter__(self) -> None:
        self._count += 1
        self.arrived.set()
        self.some.set()
        self.none.clear()

    def __exit__(self, *_: object) -> None:
        self._count -= 1
        if not self._count:
            self.some.clear()
            self.none.set()


class Board:
    """Everything that the open pages show: the latest value of each named part, and the timeline of events."""

    def __init__(self, recording_file: Path | None = None) -> None:
        self.timeline = Timeline(recording_file, self._announce)
        # Counts the open lab pages, so that the lab can stop polling the bookstore when there are none.
        self.pages = Audience()
        self._parts: dict[str, Any] = {}
        self._changed = asyncio.Event()

    def put(self, name: str, value: Any) -> None:
        """`value` is anything that msgspec can turn into JSON."""
        value = msgspec.to_builtins(value)
        if name not in self._parts or self._parts[name] != value:
            self._parts[name] = value
            self._announce()

    def _announce(self) -> None:
        changed = self._changed
        self._changed = asyncio.Event()
        changed.set()

    async def changes(self) -> AsyncGenerator[dict[str, Any], None]:
        """Yields the whole board, then each part that changes. A slow reader gets only a part's newest value.

        The part "recorded" is different: it lists the timeline's next events, which the reader appends to its own.
        """
        with self.pages:
            seen: dict[str, Any] = {}
            recorded = self.timeline.present()
            number = self.timeline.number
            while True:
                news = self._parts_changed_since(seen)
                if recorded:
                    news["recorded"] = recorded
                if news:
                    seen = dict(self._parts)
                    yield news
                else:
                    await self._changed.wait()
                    await asyncio.sleep(GATHER_S)
                recorded = self.timeline.since(number)
                number = self.timeline.number

    def _parts_changed_since(self, seen: dict[str, Any]) -> dict[str, Any]:
        return {name: part for name, part in self._parts.items() if name not in seen or seen[name] is not part}
