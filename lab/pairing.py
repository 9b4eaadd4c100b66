"""Pairs each received message with the event that sent it."""

from collections import OrderedDict
from collections.abc import Hashable
from typing import Any, Final

import msgspec

# Beyond these limits, the oldest sent messages count as lost.
CONTENTS_MAX: Final = 8_192
COPIES_MAX: Final = 128

Event = dict[str, Any]


class Pairing:
    """Messages carry no ids, so they are paired by content.

    Among identical messages, such as repeated pre-votes, the newest one that is still in flight is taken. Older ones
    were either lost, or will be paired when they arrive too. So a lost message never appears to arrive late.
    """

    def __init__(self) -> None:
        # Maps a message's content to the sent events that have not been received.
        self._in_flight: OrderedDict[Hashable, list[Event]] = OrderedDict()
        # A call to a cluster is repeated at the next node if the first one fails, so it may arrive more than once.
        self._delivered: OrderedDict[Hashable, Event] = OrderedDict()

    def sent(self, event: Event) -> None:
        content = _content(event, event["node"], event.get("peer"))
        copies = self._in_flight.pop(content, [])
        _put(self._in_flight, content, [*copies[1 - COPIES_MAX :], event])

    def received(self, event: Event) -> None:
        """Sets the event's `sent` and `peer`, unless the message was sent before the recording began."""
        content = _content(event, event.get("peer"), event["node"])
        if copies := self._in_flight.get(content):
            sent = copies.pop()
            if not copies:
                del self._in_flight[content]
            if "peer" not in sent:
                _put(self._delivered, content, sent)
        elif content in self._delivered:
            sent = self._delivered[content]
        else:
            return
        event["sent"] = sent["number"]
        event["peer"] = sent["node"]


def _content(event: Event, sender: str | None, recipient: str | None) -> Hashable:
    link = (sender, recipient) if sender and recipient else None
    return link, event["message"], msgspec.json.encode(event["fields"], order="sorted")


def _put(table: OrderedDict[Hashable, Any], key: Hashable, value: object) -> None:
    table[key] = value
    if len(table) > CONTENTS_MAX:
        table.popitem(last=False)
