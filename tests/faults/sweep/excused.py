"""The one list of what cannot pass the sweep, each with its reason. Guarantee 4 must say what holds for them."""

import fnmatch
import functools
from typing import Final

# These modules get no bugs.
LEFT_OUT: Final = {
    "utils.raft.*": "Raft treats an order as opaque bytes, so it cannot fail for one order.",
    "utils.rpc.*": "The transport treats a request as opaque bytes, so it cannot fail for one order.",
    "utils.pb.*": "This code is generated.",
    "utils.runtime.*": "Tasks, retries and timeouts never look at the work that they run.",
}
# These cases run, and may fail. An entry is stale if none of its cases does.
EXCUSED: Final = {
    "*/false": "None from a predicate means False. A wrong answer that no caller can recognise is a Byzantine fault.",
}


@functools.cache
def is_left_out(module: str) -> bool:
    return any(fnmatch.fnmatchcase(module, pattern) for pattern in LEFT_OUT)


def is_excused(case_name: str) -> bool:
    return any(fnmatch.fnmatchcase(case_name, pattern) for pattern in EXCUSED)
