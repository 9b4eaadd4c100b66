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
from dataclasses import dataclass, field
from pathlib import Path
from types import ModuleType
from typing import Any, Final

from google.protobuf.descriptor_pool import DescriptorPool

from tests.support.released import PREVIOUS_RELEASE, released_code
from utils.storage.format_levels import NEWEST_LEVEL

PACKAGES: Final = ("utils", "order_queue", "order_executor", "db_node", "payment", "shop_rules")
_PREFIX: Final = "release_"
_RELEASE_1_5: Final = "214041dd"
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
# The same for each release, by its commit.
_OTHER_NAMES: Final = {
    PREVIOUS_RELEASE: NAMES_IN_2_0,
    _RELEASE_1_5: {
        **NAMES_IN_2_0,
        "utils.runtime.portability": "utils.portability",
        "utils.runtime.delays": "utils.stretch",
    },
}
# The shop's subclasses, and the classes that did their work in those releases.
_OTHER_CLASSES: Final = {"ShopRecord": "OrderRecord", "ShopRecordStore": "RecordStore"}


@dataclass(frozen=True, eq=False)
class Release:
    name: str
    # Empty for this checkout.
    commit: str = ""
    # The format level of a shop that this code founds. A lower one stands for an upgrade that was never finished.
    level: int = field(kw_only=True, repr=False)

    def module(self, name: str) -> Any:
        if not self.commit:
            return importlib.import_module(name)
        return importlib.import_module(f"{_extracted(self)}.{_OTHER_NAMES[self.commit].get(name, name)}")

    def own(self, current: Any) -> Any:
        """Returns the release's counterpart of a module or class of this checkout."""
        if isinstance(current, ModuleType):
            return self.module(current.__name__)
        name = _OTHER_CLASSES.get(current.__name__, current.__name__) if self.commit else current.__name__
        return getattr(self.module(current.__module__), name)


CURRENT: Final = Release("current", level=NEWEST_LEVEL)
PREVIOUS: Final = Release("2.0", PREVIOUS_RELEASE, level=17)
# The releases that can run beside this checkout.
EARLIER: Final = {PREVIOUS.name: PREVIOUS}
# Release 1.5 was the last that wrote below the floor. Its shop must stop for an upgrade to this checkout.
OLD_AT_16: Final = Release("1.5-level-16", _RELEASE_1_5, level=16)
OLD_AT_15: Final = Release("1.5-level-15", _RELEASE_1_5, level=15)


def is_from_earlier_release(function: object) -> bool:
    return function.__module__.startswith(_PREFIX)


@functools.cache
def _extracted(release: Release) -> str:
    """Returns the name of the package that contains the release's packages."""
    name = f"{_PREFIX}{release.commit}_{release.level}"
    root = Path(tempfile.mkdtemp(prefix=f"{name}-"))
    atexit.register(shutil.rmtree, root, ignore_errors=True)
    released_code(root, *PACKAGES, commit=release.commit)
    imports = re.compile(rf"^( *(?:from|import)) ({'|'.join(PACKAGES)})\b", re.MULTILINE)
    for file in root.rglob("*.py"):
        text = imports.sub(rf"\1 {name}.\2", file.read_text())
        file.write_text(text.replace("_descriptor_pool.Default()", f"__import__('{name}').POOL"))
    _found_at(release.level, root / "order_queue" / "upgrade_gate.py")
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
