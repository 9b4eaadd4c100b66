"""The result of one transfer over a slow link, and the limits that it must meet."""

from dataclasses import dataclass
from typing import Final

ROUND_TRIP_S: Final = 0.1
SENT_PER_PAYLOAD_BYTE_MAX: Final = 1.5


@dataclass(frozen=True)
class Transfer:
    name: str
    # What must cross the slow link. A payload for two followers counts twice.
    payload_bytes: int
    sent_bytes: int
    # None if the transfer did not finish.
    seconds: float | None
    elections: int


def ideal_s(payload_bytes: int, mbit_per_s: float) -> float:
    return payload_bytes * 8 / (mbit_per_s * 1e6)


def limit_s(payload_bytes: int, mbit_per_s: float) -> float:
    return 2 * ideal_s(payload_bytes, mbit_per_s) + 2


def give_up_s(payload_bytes: int, mbit_per_s: float) -> float:
    return 2 * limit_s(payload_bytes, mbit_per_s)
