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
# These cases run, and may fail. A pattern is stale if none of its cases does.
_EXCUSED_BY_REASON: Final = {
    "The result is a wrong answer that no caller can recognise, which is a Byzantine fault. None from a predicate "
    "means False, a wrong key is not found, and a wrong sum or parsed value looks like the client's mistake.": (
        "*/false",
        "*/utils.db_client.keys:stock_key/[nt]*",
        "*/utils.domain.amounts:Amounts.books_cents/none",
        "*/utils.settings.*/none",
        "checkout/orchestrator.web.json_body:*/[nt]*",
        "checkout/*:payment_method_of/type",
        "checkout/utils.domain.spelling:key/[nt]*",
    ),
    "The function gets a whole poll, page, log entry, snapshot or comparison of the stores, and looks at no single "
    "order. A real bug there is every order's.": (
        "*/*Machine.apply/raise",
        "*/*Machine.restore/raise",
        "*/db_node.database_machine:DatabaseMachine._load/raise",
        "*/utils.two_phase_commit.*.__init__/raise",
        "*/utils.two_phase_commit.io.journal:Journal.load/raise",
        "*/db_node.values:footprint/*",
        "*/utils.domain.order_ids:_first_digits/none",
        "*/payment.retention:Retention.[en]*/raise",
        "*/payment.payment_machine:PaymentMachine._make_room/raise",
        "*/order_queue.claims:Claims.hand_out/raise",
        "*/order_queue.servicer:QueueServicer._poll_response/*",
        "*/order_queue.replica:QueueReplica.messages_of/*",
        "*/*fulfilment_servicer:_end_of_page/raise",
        "*/order_queue.witnesses.cross_check:*",
        "*/order_queue.witnesses.rules:[!l]*",
    ),
    "The wrong result is kept in a cache or a counter, from which other orders get it until the process restarts.": (
        "*/utils.clocks.history:_name*/[nt]*",
        "*/utils.clocks.history:pack/[nt]*",
        "*/utils.codec:Codec.encode/[nt]*",
        "checkout/fraud_detection.velocity:*._peak/[nt]*",
    ),
    "This is the code that contains or reports a bug, so nothing is left to contain its own.": (
        "*/order_executor.leader_epoch:LeaderEpoch._carry_out/raise",
        "*/order_executor.leader_epoch:LeaderEpoch.perform/raise",
        "*/utils.observe.metrics:record/raise",
        "checkout/orchestrator.app:_Application.*",
        "checkout/utils.api.origins:*",
        "checkout/utils.observe.*",
    ),
}
EXCUSED: Final = [pattern for patterns in _EXCUSED_BY_REASON.values() for pattern in patterns]


@functools.cache
def is_left_out(module: str) -> bool:
    return any(fnmatch.fnmatchcase(module, pattern) for pattern in LEFT_OUT)


def is_excused(case_name: str) -> bool:
    return any(fnmatch.fnmatchcase(case_name, pattern) for pattern in EXCUSED)
