"""The recorded events of all processes in causal order. The lab's page and its experiments see nothing else."""

import asyncio
import itertools
import time
from collections import deque
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Final

import msgspec

from lab.order_events import OrderEvents
from lab.pairing import Event, Pairing
from lab.recording_file import RecordingFile
from utils.observe import recording

# An idle bookstore records this many events in more than two minutes.
EVENTS_MAX: Final = 50_000
READ_INTERVAL_S: Final = 0.05
# A running node repeats its state several times within this period.
SILENT_AFTER_S: Final = 3.0
LAB: Final = "lab"
EVENTS_LOST: Final = "events lost"

# An event of one of these topics replaces the node's previous event of the same topic.
_TOPICS: Final = {
    **dict.fromkeys(("fault armed", "fault began", "fault ended", "fault failed"), "fault"),
    **dict.fromkeys(("exited", "started"), "process"),
    **dict.fromkeys(("disk full", "disk has space"), "disk"),
    **dict.fromkeys(("silent", "heard again"), "silence"),
}
_LASTING: Final = ("fault began", "exited", "disk full", "silent")
_ONCE_PER_ORDER: Final = ("accepted", "completed")
_DECODER: Final[msgspec.json.Decoder[recording.Event]] = msgspec.json.Decoder(recording.Event)


class TimelineStep(msgspec.Struct, frozen=True):
    """`events` are the numbers of the events that prove `text`, in ascending order."""

    text: str
    events: tuple[int, ...]


class Timeline:
    """The latest events of all processes, in causal order.

    Each is an event of utils/observe/recording.py as JSON, with a consecutive `number`.
    """

    def __init__(self, path: Path | None = None, on_change: Callable[[], None] = lambda: None) -> None:
        """`path` is the processes' RECORDING_FILE. Without it, the timeline has only the lab's own events."""
        self.number = 0
        self._file = None if path is None else RecordingFile(path)
        self._on_change = on_change
        self._is_recording = False
        self._grown = asyncio.Event()
        self._clear()

    def _clear(self) -> None:
        self.events: deque[Event] = deque(maxlen=EVENTS_MAX)
        # Each node's latest state event.
        self.states: dict[str, Event] = {}
        self.orders = OrderEvents()
        self._latest: dict[tuple[str, str], Event] = {}
        self._heard_at: dict[str, float] = {}
        self._pairing = Pairing()

    async def run(self) -> None:
        """Makes the processes record until it is cancelled, and then discards the recording."""
        self._is_recording = True
        try:
            while True:
                self.catch_up()
                self._note_silence()
                await asyncio.sleep(READ_INTERVAL_S)
        finally:
            self._is_recording = False
            if self._file is not None:
                self._file.close()
            self._clear()

    def catch_up(self) -> None:
        """Adds everything that the processes have recorded so far."""
        if self._file is None or not self._is_recording:
            return
        before = self.number
        for line in self._file.read():
            try:
                event = _DECODER.decode(line)
            except ValueError:
                # A full disk can tear a line, which also spoils the line after it.
                event = recording.Happened(EVENTS_LOST, node=LAB)
            self._take(event)
        if self.number > before:
            self._announce()

    def add(self, event: recording.Event) -> None:
        """Adds an event of the lab's own, after everything that has been recorded so far."""
        self.catch_up()
        self._take(event)
        self._announce()

    def note(self, node: str, what: str, **fields: Any) -> None:
        self.add(recording.Happened(what, fields, node=node))

    async def first(self, condition: Callable[[Event], object], *, after: int) -> Event:
        """Returns the first event that meets the condition and has a number above `after`. Waits if there is none."""
        while True:
            for event in self._after(after):
                if condition(event):
                    return event
            after = max(after, self.number)
            await self._grown.wait()

    def present(self) -> list[Event]:
        """Returns the events from which a new page learns each node's state, fault and process, oldest first."""
        return sorted([*self.states.values(), *self._latest.values()], key=lambda event: event["number"])

    def since(self, number: int) -> list[Event]:
        """Returns the events that bring a page up to date, if it was up to date as of `number`.

        If the page is so far behind that those events are gone, it is told so and skips to the present.
        """
        if self.number - number <= len(self.events):
            return self._after(number)
        kept = {event["number"]: event for event in self.present() if event["number"] > number}
        lost = next(each for each in itertools.count(number + 1) if each not in kept)
        if lost <= self.number:
            # The notice takes the place of the first event that the page misses.
            at_ms = next((kept[each]["at_ms"] for each in sorted(kept) if each > lost), _now_ms())
            kept[lost] = {"kind": "happened", "node": LAB, "at_ms": at_ms, "what": EVENTS_LOST, "number": lost}
        return [kept[each] for each in sorted(kept)]

    def _after(self, number: int) -> list[Event]:
        return list(itertools.islice(reversed(self.events), max(0, self.number - number)))[::-1]

    def _announce(self) -> None:
        grown = self._grown
        self._grown = asyncio.Event()
        grown.set()
        self._on_change()

    def _take(self, recorded: recording.Event) -> None:
        recorded.at_ms = recorded.at_ms or _now_ms()
        event: Event = {"node": recorded.node, **msgspec.json.decode(msgspec.json.encode(recorded))}
        if event["kind"] == "state" and not self._is_news(event):
            return
        order_id = str(event.get("fields", {}).get("order_id", ""))
        if event.get("what") in _ONCE_PER_ORDER and self.orders.has(order_id, event["what"]):
            return
        self.number = event["number"] = self.number + 1
        self.events.append(event)
        match event["kind"]:
            case "state":
                self._take_state(event)
            case "sent":
                self._pairing.sent(event)
            case "received":
                self._pairing.received(event)
            case _ if event["what"] in _TOPICS:
                self._take_landmark(event)
                return
            case _ if event["what"] == "epoch raised":
                self.orders.landmarks.append(event)
        if order_id:
            self.orders.add(order_id, event, self._in_effect())

    def _is_news(self, state: Event) -> bool:
        """Notes that the node is running. Returns False if it only repeats a state that has no timer."""
        node = state["node"]
        self._heard_at[node] = time.monotonic()
        previous = self.states.get(node)
        for topic, lasting, end in (("silence", "silent", "heard again"), ("disk", "disk full", "disk has space")):
            # A node that restarts after its disk was full does not say that there is space, but its timer runs again.
            if self._what(node, topic) == lasting and (topic == "silence" or "timeout_ms" in state):
                self._take(recording.Happened(end, node=node, at_ms=state["at_ms"]))
        started = self._latest.get((node, "process"))
        if previous is None or "timer_ms" in state or (started is not None and started["number"] > previous["number"]):
            return True
        return state | {"at_ms": previous["at_ms"], "number": previous["number"]} != previous

    def _take_state(self, state: Event) -> None:
        previous = self.states.get(state["node"], state)
        self.states[state["node"]] = state
        # Bully's leader cannot act until it has raised the epoch, so that event is its landmark.
        is_leading = state["role"] == "leader" and state.get("engine") != "bully"
        if is_leading and (previous["role"], previous["term"]) != ("leader", state["term"]):
            self.orders.landmarks.append(state)

    def _take_landmark(self, event: Event) -> None:
        node = event["node"]
        topic = _TOPICS[event["what"]]
        self._latest[node, topic] = event
        self.orders.landmarks.append(event)
        if topic == "process":
            self._heard_at.pop(node, None)
        elif topic == "fault" and node in self._heard_at:
            self._heard_at[node] = time.monotonic()

    def _note_silence(self) -> None:
        """Reports the nodes that have stopped for a reason that the lab does not know, such as a paused container."""
        for node, heard_at in list(self._heard_at.items()):
            if time.monotonic() - heard_at > SILENT_AFTER_S and self._what(node, "fault") != "fault began":
                del self._heard_at[node]
                self.note(node, "silent")

    def _what(self, node: str, topic: str) -> str:
        return str(self._latest.get((node, topic), {}).get("what", ""))

    def _in_effect(self) -> Iterator[Event]:
        return (event for event in self._latest.values() if event["what"] in _LASTING)


def _now_ms() -> float:
    return round(time.time() * 1_000, 1)
