"""Keeps the released commands working whose folders have moved, such as `python -m tests.model`."""

import sys
from importlib.machinery import ModuleSpec
from importlib.util import module_from_spec
from pathlib import Path

_MOVED = {
    "chaos": "tests/faults/chaos",
    "faults.marking": "assignments/marking",
    "formats": "tests/integration/formats",
    "linearizability": "tests/faults/linearizability",
    "machines": "tests/faults/machines",
    "model": "tests/faults/model",
    "orders": "tests/faults/mutants",
    "page": "tests/browser/shop",
    "simulation": "tests/faults/simulation",
}

for _name, _folder in _MOVED.items():
    _spec = ModuleSpec(f"tests.{_name}", loader=None, is_package=True)
    _spec.submodule_search_locations = [str(Path(__file__).parents[1] / _folder)]
    sys.modules[_spec.name] = module_from_spec(_spec)
