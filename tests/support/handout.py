"""Collects the events and the narration of a simulated run, and saves them with the lab's player."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from lab.pairing import Event
from lab.player import player_html
from lab.timeline import Timeline, TimelineStep
from utils.observe import recording


class Handout:
    """lab/page/js/saved.js describes what the file contains."""

    def __init__(self) -> None:
        self.steps: list[TimelineStep] = []
        self.diagram: dict[str, Any] | None = None
        self._timeline = Timeline()
        self._retired: list[Event] = []

    def add(self, event: recording.Event) -> Event:
        self._timeline.add(event)
        return self._timeline.events[-1]

    def retire(self, sent: Event, *, is_lost: bool) -> None:
        """Draws a message that has not arrived only until the end of this step."""
        sent["is_lost"] = is_lost
        self._retired.append(sent)

    def tell(self, text: str) -> None:
        """Ends a step."""
        self.steps.append(TimelineStep(text, (self._timeline.number,)))
        while self._retired:
            self._retired.pop()["shown_until"] = self._timeline.number

    def save(self, path: Path, clusters: Mapping[str, Sequence[str]], title: str, question: str, theory: str) -> None:
        """Writes the file, and prints its URL."""
        self.write(path, clusters, title, question, theory)
        print(f"Open {path.resolve().as_uri()}")

    def write(self, path: Path, clusters: Mapping[str, Sequence[str]], title: str, question: str, theory: str) -> None:
        """Exits with a message if the file cannot be written."""
        run = {"name": "exercise", "state": "done", "started_ms": 0, "first_event": 1, "steps": self.steps}
        saved = {
            "clusters": clusters,
            "processes": [],
            "stretches": [{"events": [event | {"at_ms": 0} for event in self._timeline.events]}],
            "experiment": run | {"texts": (title, question, theory)},
            "orders": {},
            "diagram": self.diagram,
        }
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(player_html(saved), encoding="utf-8")
        except OSError as error:
            raise SystemExit(f"Cannot write {path}: {error.strerror}.") from None
