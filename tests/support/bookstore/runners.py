"""A runner that has started no process."""

from pathlib import Path

from bookstore.cli import hints
from bookstore.launcher.lifecycle import Plan
from bookstore.launcher.runner import Runner
from bookstore.launcher.system import PORTS, POSTGRES, ProcessSpec


def unstarted(folder: Path) -> Runner:
    return Runner(Plan(folder, PORTS, {}), ProcessSpec(POSTGRES, ("postgres",), {}, 1, "postgres"), hints.command)
