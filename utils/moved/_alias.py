"""The body of every moved module. The loader runs this file under the module's old path."""

import importlib as _importlib
import runpy as _runpy
import sys as _sys

from utils.moved import table as _table

assert __spec__ is not None
_old_path = __spec__.name
_new_path = _table.MOVED[_old_path]

if _old_path in _table.ADAPTED:
    _adapter = _importlib.import_module(_table.ADAPTED[_old_path])
    globals().update(_adapter.adapted(_importlib.import_module(_new_path)))
elif __name__ == "__main__":
    _runpy.run_module(_new_path, run_name="__main__", alter_sys=True)
else:
    # The import returns the module at the new path, so both paths share the same classes and state.
    _sys.modules[_old_path] = _importlib.import_module(_new_path)
