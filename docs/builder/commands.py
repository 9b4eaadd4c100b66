"""Generates the reference of the `bookstore` command from its parsers."""

import argparse
import importlib
from collections.abc import Iterator
from functools import partial

from bookstore.cli import hints
from bookstore.cli.main import COMMANDS, _parser


def page() -> str:
    # The real parser has only placeholders, until a command is chosen.
    commands = argparse.ArgumentParser(prog=hints.COMMAND).add_subparsers()
    for module in {module for module, _ in COMMANDS.values()}:
        importlib.import_module(module).add_parser(commands)
    parts = [
        "# Commands",
        "This page has the `--help` of every command. See also [how to install and use it](../operate/command.md).",
        _help(_parser(), hints.COMMAND),
    ]
    for name in COMMANDS:
        parts += _sections(commands.choices[name], [name])
    return "\n\n".join(parts)


def _sections(parser: argparse.ArgumentParser, words: list[str]) -> Iterator[str]:
    yield f"{'#' * (len(words) + 1)} {' '.join(words)}"
    yield _help(parser, " ".join([hints.COMMAND, *words]))
    for action in parser._actions:  # noqa: SLF001 - argparse has no public list of subcommands
        if isinstance(action, argparse._SubParsersAction):  # noqa: SLF001
            for name, child in action.choices.items():
                yield from _sections(child, [*words, name])


def _help(parser: argparse.ArgumentParser, program: str) -> str:
    """The text does not depend on the terminal or the paths of the machine that builds the site."""
    parser.prog = program
    parser.formatter_class = partial(parser.formatter_class, width=88)  # type: ignore[call-arg]
    # Python 3.14 colours the help.
    vars(parser)["color"] = False
    parser.set_defaults(data_dir=".data in a clone")
    return f"```text\n{parser.format_help().replace(hints.PROGRAM, hints.COMMAND)}```"
