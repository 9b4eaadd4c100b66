"""What the shop can add to the command line. The defaults describe the checkout alone."""

import functools
from typing import NamedTuple

from utils.extensions import load_extension


class Command(NamedTuple):
    # The module whose `add_parser` registers the command. It is imported only if the command is chosen.
    module: str
    # The command's line in --help.
    summary: str


class Extension:
    """Even --help loads this class and its subclass, so each method imports what it needs when it is called."""

    def commands(self, own: dict[str, Command]) -> dict[str, Command]:
        """Returns all commands in the order of --help, given the checkout's own."""
        return own


@functools.cache
def installed() -> Extension:
    return load_extension("cli", Extension)()
