"""What the owner sees of generative AI in a terminal."""

import asyncio
import json
import os
import re
import sys
from pathlib import Path

import pytest

from bookstore.cli.warnings import current_warnings
from bookstore.launcher.state import SystemState, lock, write_state
from fraud_detection.second_opinion import RISK
from tests.integration.generative_ai.real_client import KEY, client
from tests.support.fake_generative_ai import FakeGenerativeAi, in_turn, like_a_model, refuses_the_key, says
from tests.support.wording import Containing
from utils.catalogue import load_catalogue
from utils.cluster.topology import ProcessState
from utils.config import from_environment
from utils.generative_ai.client import GenerativeAi
from utils.generative_ai.config import GenerativeAiConfig
from utils.generative_ai.errors import GenerativeAiError
from utils.rpc.server import RpcServer

PATIENT = {"AI_TIMEOUT_S": "30", "VERIFICATION_TIMEOUT_S": "60"}


async def check(fake: FakeGenerativeAi, shop: Path, **variables: str) -> tuple[int | None, str]:
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "bookstore", "--data-dir", shop, "ai", "check"),
        env=os.environ | {"GOOGLE_API_BASE_URL": fake.url, "GOOGLE_API_KEY": KEY} | PATIENT | variables,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    output, _ = await process.communicate()
    return process.returncode, output.decode()


async def test_the_check_sends_both_prompts_and_prints_their_latency(fake: FakeGenerativeAi, tmp_path: Path) -> None:
    chosen = load_catalogue()[5]
    fake.reply = in_turn(says('{"risk": 7, "concern": "none"}'), says(json.dumps({"book_ids": [chosen.book_id]})))
    status, output = await check(fake, tmp_path)
    assert status == 0, output
    assert "GOOGLE_IN_LIVE_SHOP=on" in output
    assert re.search(r"Fraud detection: \d+\.\d\d s\. .* risk 7 of 100", output)
    assert re.search(rf'Suggestions: \d+\.\d\d s\. .* gets "{re.escape(chosen.title)}"', output)


async def test_the_check_prints_googles_explanation_without_the_key(fake: FakeGenerativeAi, tmp_path: Path) -> None:
    fake.reply = refuses_the_key(KEY)
    reason = "http: status 400 INVALID_ARGUMENT API_KEY_INVALID"
    assert await check(fake, tmp_path) == (1, f"FAILED: {reason}. API key not valid: [the key].\n")
    status, output = await check(fake, tmp_path, GOOGLE_API_KEY="")
    assert (status, "secrets set GOOGLE_API_KEY" in output, len(fake.received)) == (1, True, 1)


@pytest.mark.parametrize(("variable", "wait_s"), [("AI_TIMEOUT_S", 0.4), ("VERIFICATION_TIMEOUT_S", 0.12)])
async def test_the_check_fails_if_an_order_would_not_wait_for_the_model(
    fake: FakeGenerativeAi, tmp_path: Path, variable: str, wait_s: float
) -> None:
    fake.reply = like_a_model(0.4)
    status, output = await check(fake, tmp_path, **{variable: "0.4"})
    assert status == 1
    assert output.splitlines()[-1] == Containing("FAILED", f"{wait_s} s", variable, "GOOGLE_MODEL")


async def test_the_check_fails_if_the_running_shop_lacks_the_key(fake: FakeGenerativeAi, tmp_path: Path) -> None:
    fake.reply = like_a_model(0)
    service = ProcessState("fraud_detection", 1, os.getpid(), healthy=True, restarts=0)
    with lock(tmp_path):
        write_state(tmp_path, SystemState(os.getpid(), ready=True, page="", processes=(service,)))
        status, output = await check(fake, tmp_path)
    assert status == 1
    assert output == Containing("FAILED", "running shop", "GOOGLE_API_KEY")


async def test_the_status_gives_googles_reason(fake: FakeGenerativeAi) -> None:
    fake.reply = refuses_the_key(KEY)
    server = RpcServer("127.0.0.1:0", node_id="fraud_detection")
    await server.start()
    service = ProcessState("fraud_detection", server.port, None, healthy=True, restarts=0)
    system = SystemState(os.getpid(), ready=True, page="", processes=(service,))
    try:
        async with client(fake.url) as ai:
            server.report_problem(ai.problem)
            with pytest.raises(GenerativeAiError):
                await ai.ask(RISK, {}, timeout_s=20)
        (warning,) = (await current_warnings(system, fresh=True)).found
    finally:
        await server.stop()
    assert warning.startswith("fraud_detection works without generative AI")
    assert "API_KEY_INVALID" in warning


@pytest.mark.parametrize(
    ("choice", "is_live", "warns"), [("", True, True), ("", False, False), ("on", True, False), ("off", True, False)]
)
def test_a_live_shop_says_why_its_key_is_unused_until_the_owner_chooses(
    choice: str, is_live: bool, warns: bool
) -> None:
    ai = GenerativeAi(from_environment(GenerativeAiConfig, {"GOOGLE_API_KEY": KEY, "GOOGLE_IN_LIVE_SHOP": choice}))
    assert ("GOOGLE_IN_LIVE_SHOP=on" in ai.missing_choice(lambda: is_live)) == warns
