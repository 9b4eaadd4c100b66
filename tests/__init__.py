"""Keeps the released commands working whose folders have moved, such as `python -m tests.model`."""

import sys
from importlib.machinery import ModuleSpec
from importlib.util import module_from_spec
from pathlib import Path

_MOVED = {
    "chaos": "faults/chaos",
    "formats": "integration/formats",
    "linearizability": "faults/linearizability",
    "machines": "faults/machines",
    "model": "faults/model",
    "orders": "faults/mutants",
    "page": "browser/shop",
    "public_api": "support/public_api",
    "simulation": "faults/simulation",
}

for _name, _folder in _MOVED.items():
    _spec = ModuleSpec(f"tests.{_name}", loader=None, is_package=True)
    _spec.submodule_search_locations = [str(Path(__file__).parent / _folder)]
    sys.modules[_spec.name] = module_from_spec(_spec)
