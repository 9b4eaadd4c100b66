"""Asks the owner to confirm a dangerous command: with --confirm, or at a prompt in a terminal."""

import argparse
import shlex
import sys
from collections.abc import Callable
from typing import TypeVar

from bookstore.operation.confirmation import UnconfirmedError

_Result = TypeVar("_Result")


def add_option(parser: argparse.ArgumentParser, summary: str, *, metavar: str = "SHOP_NAME") -> None:
    parser.add_argument("--confirm", default="", metavar=metavar, help=summary)


def confirmed(
    arguments: argparse.Namespace, operation: Callable[[str], _Result], *, command: Callable[..., str] | None = None
) -> _Result:
    """Calls `operation` with the typed confirmation. Exits if it needs one that the owner does not give.

    `command` returns the whole command with the given options. A target of make needs it, because make takes none.
    """
    try:
        return operation(arguments.confirm)
    except UnconfirmedError as error:
        if arguments.confirm or not (sys.stdin and sys.stdin.isatty()):
            sys.exit(f"{error}\n{_refusal(error, command)}")
        typed = _ask(error)
    try:
        return operation(typed)
    except UnconfirmedError as error:
        sys.exit(_refusal(error, command))


def _ask(error: UnconfirmedError) -> str:
    print(f"{error}\nTo confirm, type “{error.name}”: ", end="", file=sys.stderr, flush=True)
    return sys.stdin.readline().strip()


def _refusal(error: UnconfirmedError, command: Callable[..., str] | None) -> str:
    mismatch = f"“{error.typed}” is not “{error.name}”. " if error.typed else ""
    step = f"run: {command('--confirm', error.name)}" if command else f"add --confirm {shlex.quote(error.name)}"
    return f"{mismatch}Nothing was changed. To go ahead, {step}"
