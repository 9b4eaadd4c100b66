"""The code that a simulated host runs: this checkout, or an earlier release from the repository's history.

A release is imported as a package of its own, with its own protobuf pool. Hosts exchange only bytes.
"""

import atexit
import functools
import importlib
import re
import shutil
import sys
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from types import ModuleType
from typing import Any, Final

from google.protobuf.descriptor_pool import DescriptorPool

from tests.support.released import PREVIOUS_RELEASE, released_code
from utils.storage.format_levels import NEWEST_LEVEL

PACKAGES: Final = ("utils", "order_queue", "order_executor", "db_node", "payment")
_PREFIX: Final = "release_"
# The modules of this checkout that had another name in release 2.0.
NAMES_IN_2_0: Final = {
    "bookstore.shop.extensions.order_queue.record_store": "order_queue.shop.records.record_store",
    "bookstore.shop.rules.record.shop_record": "shop_rules.record.order_record",
    "order_queue.completed.record_pages": "order_queue.shop.completed.record_pages",
    "order_queue.machine": "order_queue.shop.machine",
    "order_queue.records.archive_store": "order_queue.shop.records.archive_store",
    "order_queue.records.record_store": "order_queue.shop.records.record_store",
    "order_queue.records.recorder": "order_queue.shop.records.recorder",
    "order_queue.snapshot_format": "order_queue.shop.snapshot_format",
}


@dataclass(frozen=True, eq=False, kw_only=True)
class Code:
    """Where an earlier release has what this checkout has."""

    commit: str
    # The package that the services take the shop's rules from.
    shop_package: str
    # The modules and classes of this checkout that had another name.
    other_names: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, eq=False)
class Release:
    name: str
    # None for this checkout.
    code: Code | None = field(default=None, repr=False)
    # The format level of a shop that this code founds. A lower one stands for an upgrade that was never finished.
    level: int = field(kw_only=True, repr=False)

    def module(self, name: str) -> Any:
        if self.code is None:
            return importlib.import_module(name)
        return importlib.import_module(f"{_extracted(self.code, self.level)}.{self._own_name(name)}")

    def own(self, current: Any) -> Any:
        """Returns the release's counterpart of a module or class of this checkout."""
        if isinstance(current, ModuleType):
            return self.module(current.__name__)
        return getattr(self.module(current.__module__), self._own_name(current.__name__))

    def _own_name(self, name: str) -> str:
        return self.code.other_names.get(name, name) if self.code else name


_CODE_1_5: Final = Code(
    commit="214041dd",
    shop_package="shop_rules",
    other_names={
        **NAMES_IN_2_0,
        "utils.runtime.portability": "utils.portability",
        "utils.runtime.delays": "utils.stretch",
        "ShopRecord": "OrderRecord",
        "ShopRecordStore": "RecordStore",
    },
)

CURRENT: Final = Release("current", level=NEWEST_LEVEL)
PREVIOUS: Final = Release("3.0", Code(commit=PREVIOUS_RELEASE, shop_package="bookstore"), level=17)
# The releases that can run beside this checkout.
EARLIER: Final = {PREVIOUS.name: PREVIOUS}
# Release 1.5 was the last that wrote below the floor. Its shop must stop for an upgrade to this checkout.
OLD_AT_16: Final = Release("1.5-level-16", _CODE_1_5, level=16)
OLD_AT_15: Final = Release("1.5-level-15", _CODE_1_5, level=15)


def is_from_earlier_release(function: object) -> bool:
    return function.__module__.startswith(_PREFIX)


@functools.cache
def _extracted(code: Code, level: int) -> str:
    """Returns the name of the package that contains the release's packages."""
    name = f"{_PREFIX}{code.commit}_{level}"
    root = Path(tempfile.mkdtemp(prefix=f"{name}-"))
    atexit.register(shutil.rmtree, root, ignore_errors=True)
    packages = (*PACKAGES, code.shop_package)
    released_code(root, *packages, commit=code.commit)
    imports = re.compile(rf"^( *(?:from|import)) ({'|'.join(packages)})\b", re.MULTILINE)
    for file in root.rglob("*.py"):
        text = imports.sub(rf"\1 {name}.\2", file.read_text())
        text = text.replace("_descriptor_pool.Default()", f"__import__('{name}').POOL")
        # `load_extension` imports the shop by this name, and would otherwise get this checkout's.
        file.write_text(text.replace('"bookstore.shop"', f'"{name}.bookstore.shop"'))
    _found_at(level, root / "order_queue" / "upgrade_gate.py")
    package = sys.modules[name] = ModuleType(name)
    vars(package).update(__path__=[str(root)], POOL=DescriptorPool())
    # Release 1.5 has this module, which would install their aliases for this checkout's modules.
    sys.modules[f"{name}.utils.moved"] = ModuleType("moved")
    return name


def _found_at(level: int, upgrade_gate: Path) -> None:
    """Only a new shop activates the default level."""
    default = "level: int = NEWEST_LEVEL"
    text = upgrade_gate.read_text()
    assert text.count(default) == 1
    upgrade_gate.write_text(text.replace(default, f"level: int = {level}"))
