"""Patches that tests inject into the product's processes at start-up."""

from pathlib import Path

_HERE = Path(__file__).parent
# With these environment variables, Python runs sitecustomize.py before the program.
SETTINGS = {"PYTHONPATH": f"{_HERE}:{_HERE.parents[2]}"}
