"""Redirects the old import paths and `python -m` entry points of modules that have moved since a release."""

import importlib.abc
import sys
from importlib.machinery import ModuleSpec
from typing import Final

_LAUNCHER: Final = "certificates environment health memory ports postgres postgres_programs state supervisor system"
_CLI: Final = "books cluster database hints nodes orders table up"
_BOOK_LISTS: Final = "changes code_pages encodings files headers numbers problems rows tables"
MOVED: Final = {
    **{f"bookstore.{name}": f"bookstore.launcher.{name}" for name in _LAUNCHER.split()},
    **{f"bookstore.{name}": f"bookstore.cli.{name}" for name in _CLI.split()},
    "bookstore.book_lists": "bookstore.shop.book_lists",
    **{f"bookstore.book_lists.{name}": f"bookstore.shop.book_lists.{name}" for name in _BOOK_LISTS.split()},
    "bookstore.faults": "lab.faults.injector",
    "bookstore.packet_loss": "lab.faults.packet_loss",
    "bookstore.inner_faults": "lab.faults.in_process",
    "bookstore.protobuf": "utils.pb.generate",
    "bookstore.running": "bookstore.testing.running",
    "bookstore.shop_client": "bookstore.testing.shop_client",
    "utils.pb.convert": "utils.rpc.convert",
}

# Importing an old path returns the module at the new path, so both paths share the same classes and state.
_ALIAS: Final = """
import importlib, runpy, sys
if __name__ == "__main__":
    runpy.run_module({0!r}, run_name="__main__", alter_sys=True)
else:
    sys.modules[__name__] = importlib.import_module({0!r})
"""


class _Aliases(importlib.abc.InspectLoader):
    def find_spec(self, fullname: str, path: object = None, target: object = None) -> ModuleSpec | None:
        return ModuleSpec(fullname, self) if fullname in MOVED else None

    def get_source(self, fullname: str) -> str:
        return _ALIAS.format(MOVED[fullname])


# This finder must come first. Otherwise Python's path finder would load a second copy of each submodule of a moved
# package.
sys.meta_path.insert(0, _Aliases())
