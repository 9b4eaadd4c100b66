"""The one list of what cannot pass the sweep, each with its reason. Guarantee 4 must say what holds for them."""

import fnmatch
import functools
from typing import Final

# The story of tests/faults/sweep_checkout.
CHECKOUT: Final = "checkout"
# These modules get no bugs.
LEFT_OUT: Final = {
    "utils.raft.*": "Raft treats an order as opaque bytes, so it cannot fail for one order.",
    "utils.rpc.*": "The transport treats a request as opaque bytes, so it cannot fail for one order.",
    "orchestrator.clients.groups": "A group treats its orders' calls as opaque, so it cannot fail for one order.",
    "utils.pb.*": "This code is generated.",
    "utils.runtime.*": "Tasks, retries and timeouts never look at the work that they run.",
}
# These cases run, and may fail. An entry is stale if none of its cases does.
EXCUSED: Final = {
    "*/false": "None from a predicate means False. A wrong answer that no caller can recognise is a Byzantine fault.",
    **dict.fromkeys(
        (
            "checkout/orchestrator.web.json_body:*/[nt]*",
            "checkout/*:payment_method_of/type",
            "checkout/utils.domain.spelling:key/[nt]*",
            "checkout/utils.settings.*/none",
        ),
        "A wrong result in the parser looks like the client's mistake, so the request or its repetition gets a 4xx.",
    ),
    **dict.fromkeys(
        ("checkout/orchestrator.app:_Application.*", "checkout/utils.api.origins:*", "checkout/utils.observe.*"),
        "The response to a bug needs this code too. It never looks at an order, so it cannot fail for only one.",
    ),
    "checkout/fraud_detection.velocity:*._peak/[nt]*": "The next order of the same customer or card fails once, too.",
}


@functools.cache
def is_left_out(module: str) -> bool:
    return any(fnmatch.fnmatchcase(module, pattern) for pattern in LEFT_OUT)


def is_excused(case_name: str) -> bool:
    return any(fnmatch.fnmatchcase(case_name, pattern) for pattern in EXCUSED)
