"""Counts the distinct cards or contacts recently used with a key, such as an address. Counts stop at `links_max`."""

from collections import OrderedDict

import msgspec


class _Link(msgspec.Struct, gc=False):
    first_seen_s: float
    position: int
    observations: int


class LinkWindow:
    """Records which fingerprints occur together.

    Fingerprints are truncated to 64 bits. Collisions are rare, and at worst make a count slightly wrong.
    """

    def __init__(self, window_s: float, keys_max: int, links_max: int) -> None:
        self._window_s = window_s
        self._keys_max = keys_max
        self._links_max = links_max
        # Each key's links, from oldest to newest. The inner maps are plain dicts, because an OrderedDict is three times
        # as big.
        self._links: OrderedDict[int, dict[int, _Link]] = OrderedDict()

    def observe(self, key: bytes, other: bytes, now_s: float) -> int:
        """Records that `other` occurred together with `key`. `now_s` must be monotonic.

        Returns the position of `other` among the distinct values of `key` in the window: 7 for a contact's seventh
        card. A repeated pair keeps its position and its expiry time, so a retry neither helps nor harms.
        """
        number, link = _short(key), _short(other)
        links = self._links.pop(number, {})
        while links and links[oldest := next(iter(links))].first_seen_s <= now_s - self._window_s:
            del links[oldest]
        if link in links:
            links[link].observations += 1
        else:
            if len(links) >= self._links_max:
                del links[next(iter(links))]
            links[link] = _Link(now_s, position=len(links) + 1, observations=1)
        self._links[number] = links
        if len(self._links) > self._keys_max:
            self._links.popitem(last=False)
        return links[link].position

    def retract(self, key: bytes, other: bytes) -> None:
        """Undoes one call of `observe`. Other links keep their positions."""
        links, link = self._links.get(_short(key), {}), _short(other)
        if link not in links:
            return
        links[link].observations -= 1
        if not links[link].observations:
            del links[link]


def _short(fingerprint: bytes) -> int:
    return int.from_bytes(fingerprint[:8], "big", signed=True)
