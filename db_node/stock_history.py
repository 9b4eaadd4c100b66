"""Keeps a book's StockHistory as bytes, which take a third of the memory. Empty bytes mean that it has none."""

from typing import Final

import msgspec
from msgspec.structs import replace

from utils.domain.movements import MOVEMENTS_MAX, Movement, MovementCause, StockHistory

_DECODER: Final = msgspec.msgpack.Decoder(StockHistory)


def unpack(packed: bytes) -> StockHistory | None:
    return _DECODER.decode(packed) if packed else None


def start(stock: int, since_position: int) -> bytes:
    return msgspec.msgpack.encode(StockHistory(stock, since_position))


def with_movement(packed: bytes, difference: int, cause: MovementCause) -> bytes:
    if not difference:
        return packed
    history = _DECODER.decode(packed)
    movements = (*history.movements, Movement(cause.kind, difference, cause.at_ms, cause.author))
    opening = history.opening + sum(movement.difference for movement in movements[:-MOVEMENTS_MAX])
    return msgspec.msgpack.encode(replace(history, opening=opening, movements=movements[-MOVEMENTS_MAX:]))


def with_order(packed: bytes, difference: int, position: int) -> bytes:
    """An order's own record explains its sale and its returns, unless the order is older than the history."""
    history = _DECODER.decode(packed)
    if position >= history.since_position:
        return packed
    return msgspec.msgpack.encode(replace(history, opening=history.opening + difference))
