"""Counts the distinct cards recently used by each contact or address. Memory is bounded: counts stop at `links_max`."""

from collections import OrderedDict


class LinkWindow:
    """Records which fingerprints occur together.

    Fingerprints are truncated to 64 bits. Collisions are rare, and at worst make a count slightly wrong.
    """

    def __init__(self, window_s: float, keys_max: int, links_max: int) -> None:
        self._window_s = window_s
        self._keys_max = keys_max
        self._links_max = links_max
        # Maps each key to {link: time last seen}. The inner maps are plain dicts, because an OrderedDict is three times
        # as big.
        self._links: OrderedDict[int, dict[int, float]] = OrderedDict()

    def observe(self, key: bytes, other: bytes, now_s: float) -> int:
        """Records that `other` occurred together with `key`. `now_s` must be monotonic.

        Returns how many distinct values occurred with `key` in the window, including `other`. Returns 0 if this pair
        was already seen in the window.
        """
        number = _short(key)
        links = self._links.pop(number, {})
        # Pop and reinsert the link, so that the dict stays ordered from oldest to newest.
        seen_s = links.pop(_short(other), None)
        while links and (links[oldest := next(iter(links))] <= now_s - self._window_s or len(links) >= self._links_max):
            del links[oldest]
        links[_short(other)] = now_s
        self._links[number] = links
        if len(self._links) > self._keys_max:
            self._links.popitem(last=False)
        is_new = seen_s is None or seen_s <= now_s - self._window_s
        return len(links) if is_new else 0


def _short(fingerprint: bytes) -> int:
    return int.from_bytes(fingerprint[:8], "big", signed=True)
