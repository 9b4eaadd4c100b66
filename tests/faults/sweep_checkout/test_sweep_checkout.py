"""A seeded sample of the checkout's sweep, and a case for each rule that it has led to.

The sweep has its own process, because it configures the log and traces every new thread.
"""

import subprocess
import sys
from pathlib import Path

_SAMPLE_SIZE = 10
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


def sweep(*arguments: str) -> str:
    command = [sys.executable, "-m", "tests.faults.sweep_checkout", *arguments]
    ended = subprocess.run(command, capture_output=True, text=True, check=False, timeout=300)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    return ended.stdout


def test_a_sample_of_the_bugs_in_a_checkout_harms_no_order() -> None:
    assert f"{_SAMPLE_SIZE} passed" in sweep("--sample", str(_SAMPLE_SIZE))


def test_each_rule_contains_its_bug(tmp_path: Path) -> None:
    cases = tmp_path / "cases.txt"
    cases.write_text("".join(f"FAILED\tcheckout/{name}\n" for name in _ONE_FOR_EACH_RULE))
    assert f"{len(_ONE_FOR_EACH_RULE)} passed" in sweep("--failures-of", str(cases))
