"""Builds pages with the generator of the manual's site."""

import subprocess
import sys

from docs.builder.pages import ROOT


def build(*arguments):
    """Sphinx changes the logging of its process, so it gets its own."""
    program = f"from pathlib import PosixPath; from docs.builder.__main__ import build; exit(not build(*{arguments}))"
    return subprocess.run([sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True, check=False)
