"""A seeded sample of the checkout's sweep, and a case for each rule that it has led to.

The sweep has its own process, because it configures the log and traces every new thread.
"""

import subprocess
import sys

_SAMPLE_SIZE = 6
_ONE_FOR_EACH_RULE = (
    # The response to a bug needs none of the usual functions.
    "orchestrator.api.responses:json_response/raise",
    # A value of the wrong type is neither sent nor stored.
    "bookstore.shop.extensions.orchestrator.responses:ShopResponses.order/none",
    "orchestrator.api.schemas:_Object.lines/none",
    "utils.storage.sealing:Sealer.seal/none",
    "utils.wire.convert:card_to_proto/none",
    "utils.wire.convert:queued_order_from_proto/none",
    # One order's part of a shared message fails alone.
    "utils.verification.peer:VerificationPeer._forget/raise",
    "utils.verification.peer:VerificationPeer._receive/raise",
    "orchestrator.clients.verification_cleanup:_log_comparison/raise",
    # A bug is reported although the order can do without suggestions.
    "orchestrator.clients.verification:suggest_books/raise",
    "suggestions.recommender:Recommender.suggest/none",
)


def test_a_sample_of_the_bugs_in_a_checkout_harms_no_order() -> None:
    names = [f"checkout/{name}" for name in _ONE_FOR_EACH_RULE]
    command = [sys.executable, "-m", "tests.faults.sweep_checkout", "--sample", str(_SAMPLE_SIZE), "--also", *names]
    ended = subprocess.run(command, capture_output=True, text=True, check=False, timeout=300)
    assert f": {_SAMPLE_SIZE + len(names)} passed" in ended.stdout, ended.stdout + ended.stderr
