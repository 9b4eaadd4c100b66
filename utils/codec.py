"""Encodes a value only if it can be decoded again."""

from typing import Generic, TypeVar

import msgspec

T = TypeVar("T")


class Codec(Generic[T]):
    """Encodes values of one type as msgpack, for a store that has its version elsewhere."""

    def __init__(self, kind: type[T]) -> None:
        self.decode = msgspec.msgpack.Decoder(kind).decode

    def encode(self, value: T) -> bytes:
        """Raises msgspec.ValidationError, with the field's name, if the result could not be decoded.

        msgspec checks types only when it decodes. It would store a float in an integer's field without an error.
        """
        data = msgspec.msgpack.encode(value)
        self.decode(data)
        return data
