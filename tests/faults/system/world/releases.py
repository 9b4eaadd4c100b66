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

from tests.support.released import released_code
from utils.storage.format_levels import NEWEST_LEVEL

_PACKAGES: Final = ("utils", "order_queue", "order_executor", "db_node", "payment")

_PREFIX: Final = "release_"


@dataclass(frozen=True, eq=False)
class Release:
    name: str
    # Empty for this checkout.
    commit: str = ""
    packages: tuple[str, ...] = field(default=(*_PACKAGES, "shop_rules"), repr=False)
    # The release's names for today's packages.
    moved: Mapping[str, str] = field(default_factory=dict, repr=False)
    # The format levels that a shop founded by this release may have, until its owner finishes an upgrade.
    levels: tuple[int, ...] = field(kw_only=True, repr=False)

    def module(self, name: str) -> Any:
        for today, then in self.moved.items():
            name = name.replace(today, then)
        return importlib.import_module(f"{_extracted(self)}.{name}" if self.commit else name)

    def own(self, current: Any) -> Any:
        """Returns the release's counterpart of a module or class of this checkout."""
        if isinstance(current, ModuleType):
            return self.module(current.__name__)
        return getattr(self.module(current.__module__), current.__name__)


CURRENT: Final = Release("current", levels=(NEWEST_LEVEL,))
RELEASE_1_4: Final = Release("1.4", "cbb886e", levels=(17,))
RELEASE_1_2: Final = Release("1.2", "73c8774", levels=(17,))
# Only its payment starts at level 16. The queue follows once all its nodes are upgraded.
RELEASE_1_1: Final = Release("1.1", "a8c005e", levels=(15, 16))
RELEASE_1_0: Final = Release(
    "1.0",
    "3636c48",
    _PACKAGES,
    {"order_queue.shop.": "order_queue.", "shop_rules.record.": "utils.domain."},
    levels=(15,),
)
EARLIER: Final = {release.name: release for release in (RELEASE_1_0, RELEASE_1_1, RELEASE_1_2, RELEASE_1_4)}


def is_from_earlier_release(function: object) -> bool:
    return function.__module__.startswith(_PREFIX)


@functools.cache
def _extracted(release: Release) -> str:
    """Returns the name of the package that contains the release's packages."""
    name = f"{_PREFIX}{release.commit}"
    root = Path(tempfile.mkdtemp(prefix=f"{name}-"))
    atexit.register(shutil.rmtree, root, ignore_errors=True)
    released_code(root, *release.packages, commit=release.commit)
    imports = re.compile(rf"^( *(?:from|import)) ({'|'.join(release.packages)})\b", re.MULTILINE)
    for file in root.rglob("*.py"):
        text = imports.sub(rf"\1 {name}.\2", file.read_text())
        file.write_text(text.replace("_descriptor_pool.Default()", f"__import__('{name}').POOL"))
    package = sys.modules[name] = ModuleType(name)
    vars(package).update(__path__=[str(root)], POOL=DescriptorPool())
    # Releases up to 1.5 have this module, which would install their aliases for this checkout's modules.
    sys.modules[f"{name}.utils.moved"] = ModuleType("moved")
    return name
