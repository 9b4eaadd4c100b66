"""Makes the test's process behave like a service that has just started."""

from collections.abc import Iterable, Mapping
from typing import Any

import pytest

from utils.observe import startup

WAITING = ("info", "waiting for peers to start")


class Startup:
    """A grace period that lasts until the test ends it."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self._uptime_s = 0
        monkeypatch.setattr(startup, "uptime_s", lambda: self._uptime_s)
        monkeypatch.setattr(startup, "_succeeded", set())
        monkeypatch.setattr(startup, "_has_logged", False)

    def end_grace(self) -> None:
        self._uptime_s = startup.GRACE_S


def messages(logs: Iterable[Mapping[str, Any]]) -> list[tuple[str, str]]:
    return [(line["log_level"], line["event"]) for line in logs]
