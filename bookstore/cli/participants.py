"""Finds the participants of two-phase commit that the user has added to a local or a remote shop."""

import argparse
from pathlib import Path

from bookstore.cli.nodes import exit_on, is_remote
from bookstore.launcher import participants
from utils.config import ConfigError


def added_participants(data_directory: Path, arguments: argparse.Namespace) -> dict[str, str]:
    """Returns the address of each participant that the user has added, by its name. Exits on failure."""
    with exit_on(ConfigError):
        if getattr(arguments, "nodes", None) or is_remote():
            return participants.from_variable()
        return participants.remembered(data_directory)
