"""Polls with the same interval are due together, so that an idle process and its peers wake only once for them."""

import asyncio


def until_next_tick_s(interval_s: float) -> float:
    return interval_s - asyncio.get_running_loop().time() % interval_s
