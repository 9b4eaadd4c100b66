"""Runs a bookstore on this machine, and manages its books and orders."""

import argparse
import importlib
import io
import os
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

from bookstore.cli import extension, hints
from bookstore.cli.extension import Command
from bookstore.launcher import environment
from utils.imports import no_garbage_collection

_OWN_COMMANDS: Final = {
    "up": Command("bookstore.cli.up", "start everything, show progress, stop it on Ctrl-C"),
    "dev": Command("bookstore.cli.up", "like up, and restart a service when its source is saved"),
    "run": Command("bookstore.cli.run", "run one process of dev in this terminal, for a debugger"),
    "logs": Command("bookstore.cli.logs", "show the logs of all processes, merged by time"),
    "down": Command("bookstore.cli.down", "stop the running bookstore"),
    "status": Command("bookstore.cli.status", "show every process, its health, its memory (PSS) and its version"),
    "reset": Command("bookstore.cli.reset", "stop the bookstore and delete its data; a live shop needs a confirmation"),
    "db": Command("bookstore.cli.database", "read and write the database"),
    "cluster": Command("bookstore.cli.cluster", "show and change a cluster's membership, and read its log"),
    "secrets": Command("bookstore.cli.secrets", "store the Stripe key and the mail server's login"),
    "orders": Command("bookstore.cli.orders", "show and end the orders that are stuck"),
    "ai": Command("bookstore.cli.ai", "try the prompts for Google's generative AI"),
    "audit": Command("bookstore.cli.audit", "compare the replicas, and accept a loss of data"),
    "backup": Command("bookstore.cli.backup", "write the running shop into one file"),
    "backups": Command("bookstore.cli.backup", "list the backups on this machine, also those of deleted shops"),
    "backup-key": Command("bookstore.cli.backup", "make a key for encrypted backups"),
    "restore": Command("bookstore.cli.backup", "make a new shop from a backup"),
    "upgrade": Command("bookstore.cli.upgrade", "finish an upgrade, after which the previous release cannot return"),
}
# Only the chosen command's module is imported, because importing all of them takes seconds.
COMMANDS: Final = extension.installed().commands(_OWN_COMMANDS)


def main(words: Sequence[str] | None = None) -> None:
    """Runs the command in `words`, which are the process's arguments by default."""
    _replace_closed_streams()
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            # Print unencodable characters as question marks instead of failing.
            stream.reconfigure(errors="replace")
    parser = _parser()
    arguments, surplus = parser.parse_known_args(words)
    if surplus:
        parser.error(getattr(arguments, "surplus_message", f"unrecognized arguments: {' '.join(surplus)}"))
    data_directory = arguments.data_dir.resolve()
    from bookstore.cli.nodes import is_remote  # noqa: PLC0415 - --help needs no gRPC

    # Print which bookstore the command acts on, unless the user chose it with an option or REMOTE_SHOP.
    is_addressed = getattr(arguments, "nodes", None) or getattr(arguments, "node_folder", None)
    is_chosen = arguments.data_dir != hints.DATA_DIRECTORY or is_addressed or is_remote()
    if getattr(arguments, "uses_shop", True) and not is_chosen:
        print(f"The bookstore in {data_directory}:", file=sys.stderr)
    try:
        # A command must make all its RPCs on one event loop: one `asyncio.run`, or one `Shop`. gRPC may complete a
        # cancelled call after its loop has closed, and the next loop would then print "Event loop is closed".
        arguments.run(data_directory, arguments)
        sys.stdout.flush()
    except KeyboardInterrupt:
        sys.exit("Stopped.")
    except BrokenPipeError:
        # The reader (`head`, say) closed the pipe. Redirect stdout, so that the flush at exit does not fail too.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        sys.exit(1)
    except OSError as error:
        if error.filename is None:
            raise
        is_ours = str(error.filename).startswith(str(data_directory))
        hint = ": use the account that owns it, or name another folder with --data-dir" if is_ours else ""
        sys.exit(f"{error.filename}: {error.strerror}{hint}")


def _replace_closed_streams() -> None:
    """Otherwise the event loop takes the free descriptor, and libuv aborts the process when it closes that."""
    # A new file gets the lowest free descriptor, so the order matters.
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            setattr(sys, name, Path(os.devnull).open(mode))  # noqa: SIM115 - it stays open until the process exits


class _Commands(argparse._SubParsersAction):  # type: ignore[type-arg]  # noqa: SLF001
    """Replaces the placeholders that --help lists with the chosen command's real parser."""

    def __call__(self, parser: Any, namespace: Any, values: Any, option_string: str | None = None) -> None:
        module, _ = COMMANDS[values[0]]
        environment.prepare()
        with no_garbage_collection():
            command = importlib.import_module(module)
        self.choices.clear()
        command.add_parser(self)
        super().__call__(parser, namespace, values, option_string)


class _Version(argparse.Action):
    def __call__(self, parser: argparse.ArgumentParser, *_: Any, **__: Any) -> None:
        from utils.runtime.version import VERSION  # noqa: PLC0415 - it reads a file, which --help does not need

        print(f"bookstore {VERSION}")
        parser.exit()


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog=hints.PROGRAM, description=__doc__)
    parser.add_argument(
        "--version", action=_Version, nargs=0, default=argparse.SUPPRESS, help="show program's version number and exit"
    )
    parser.add_argument(
        "--data-dir",
        type=Path,
        default=hints.DATA_DIRECTORY,
        help="where data and logs are (default: %(default)s)",
    )
    commands = parser.add_subparsers(action=_Commands, required=True, metavar="command")
    for name, (_, summary) in COMMANDS.items():
        commands.add_parser(name, help=summary, add_help=False)
    return parser
