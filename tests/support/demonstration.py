"""Runs the scenes of docs/learn/demonstration.md, and checks that they show what the page says."""

import re
from collections.abc import Callable

from docs.builder.pages import read

# The functions for each way to start the shop, and those for both. Each scene has its commands and its explanation.
(LOCAL, _), (COMPOSE, _), (_COMMON, _), *_SCENES = re.findall(
    r"```sh\n(.*?)```(.*?)(?=\n## |```sh)", read("docs/learn/demonstration.md"), re.DOTALL
)
# The scenes never repeat an order, so the shop must wait for each on a slow machine.
SETTINGS = {"LOG_FORMAT": "text", "CHECKOUT_WAIT_S": "120", "VERIFICATION_TIMEOUT_S": "60"}


def check_scenes(functions: str, output_of: Callable[[str], str]) -> None:
    """`output_of` runs a script against a shop with untouched stock."""
    outputs = [output_of(functions + _COMMON + commands) for commands, _ in _SCENES]
    for output, (_, explanation) in zip(outputs, _SCENES, strict=True):
        quotes = re.findall(r"`(.*?)`", explanation)
        if re.search("did not respond.*peer=suggestions", output):
            # The order goes ahead without event F, whose deadline is short and fixed.
            quotes = [quote for quote in quotes if not quote.startswith("F=")]
        assert [quote for quote in quotes if quote not in output] == [], output
    assert [output.count("Order Approved") for output in outputs] == [1, 0, 3, 1, 1]
    assert "vote=" not in outputs[1]
    assert len(set(re.findall(r"role=leader term=(\d+)", outputs[4]))) > 1
