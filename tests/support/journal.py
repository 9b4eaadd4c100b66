"""A minimal state machine that reveals reordered, lost and duplicated commands."""

import msgspec


class Journal:
    """Records all commands. `apply` returns the command's index and the number of commands so far."""

    def __init__(self) -> None:
        self.commands: list[bytes] = []

    def apply(self, index: int, command: bytes) -> tuple[int, int]:
        self.commands.append(command)
        return index, len(self.commands)

    def snapshot(self) -> bytes:
        return msgspec.msgpack.encode(self.commands)

    def restore(self, snapshot: bytes) -> None:
        self.commands = msgspec.msgpack.decode(snapshot, type=list[bytes])
