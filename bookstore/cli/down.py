"""`python -m bookstore down`: stops the bookstore that runs on this machine."""

import argparse
from pathlib import Path

from bookstore.cli.nodes import Commands, exit_on
from bookstore.launcher import lifecycle


def add_parser(commands: Commands) -> None:
    commands.add_parser("down").set_defaults(run=run)


def run(data_directory: Path, _: argparse.Namespace) -> None:
    with exit_on(TimeoutError):
        print("Stopped." if lifecycle.stop(data_directory) else "No bookstore runs.")
