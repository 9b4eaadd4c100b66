"""`python -m bookstore ai`: sends the shop's two prompts to Google's generative AI, and prints their latency.

    python -m bookstore ai check

It uses the shop's stored GOOGLE_API_KEY, or that variable. The prompts describe a made-up order of sample books.
It passes only if orders would wait for the model. It needs no running shop, but a running one must have the
same settings. A live shop also needs GOOGLE_IN_LIVE_SHOP=on.
"""

import argparse
import asyncio
import dataclasses
import os
import sys
import time
from pathlib import Path
from typing import Final

import psutil
import structlog

from bookstore.cli import hints
from bookstore.cli.nodes import Commands, add_described, exit_on
from bookstore.launcher.owner_secrets import OWNER_SECRETS
from bookstore.launcher.state import read_state
from fraud_detection.rules import Suspect, Thresholds, assess
from fraud_detection.second_opinion import RISK, features
from orchestrator.clients.verification import SUGGESTIONS_MAX
from orchestrator.config import VerificationConfig
from orchestrator.status.order_lookup import CheckoutLimits
from suggestions.chooser import Chooser
from suggestions.recommender import CANDIDATES, RESERVE_S
from utils.catalogue import load_catalogue
from utils.cluster.topology import ORCHESTRATOR
from utils.config import ConfigError, from_environment
from utils.domain.order import Address, Book, Customer, OrderItem
from utils.generative_ai.client import GenerativeAi
from utils.generative_ai.config import AI_SHARE, NEEDS_CHOICE, GenerativeAiConfig
from utils.generative_ai.errors import GenerativeAiError
from utils.verification.events import FRAUD_DETECTION, SUGGESTIONS
from utils.verification.wire import DEADLINE_SHARE

_KEY: Final = OWNER_SECRETS["GOOGLE_API_KEY"]
# This is longer than an order waits, so that a slow model's latency is still measured.
_TIMEOUT_S: Final = 30.0


def add_parser(commands: Commands) -> None:
    parser = add_described(commands, "ai", __doc__)
    parser.set_defaults(run=run, uses_shop=False)
    parser.add_subparsers(required=True, metavar="action").add_parser("check", help="send both prompts once")


def run(data_directory: Path, _: argparse.Namespace) -> None:
    with exit_on(ConfigError):
        config = from_environment(GenerativeAiConfig, _KEY.added_to(os.environ, data_directory))
        verification = from_environment(VerificationConfig)
    if not config.google_api_key:
        store = hints.command(data_directory, "secrets", "set", _KEY.name)
        sys.exit(f"Run `{store}`, and paste a key from Google AI Studio.")
    # The command prints each failure itself, so the client's log lines would only repeat it.
    structlog.configure(logger_factory=structlog.ReturnLoggerFactory())
    try:
        slowest_s = asyncio.run(_check(config))
    except GenerativeAiError as error:
        sys.exit(f"FAILED: {error}. {error.explanation}".rstrip())
    _require_in_time(slowest_s, config, verification)
    _require_settings(data_directory, FRAUD_DETECTION, config)
    _require_settings(data_directory, SUGGESTIONS, config)
    _require_settings(data_directory, ORCHESTRATOR, verification)
    print(f"{config.google_model} responded to both prompts in time.")
    if not config.live_shop_uses_model:
        print(f"Only a shop that is not live will use it, because {NEEDS_CHOICE}.")


def _require_in_time(latency_s: float, config: GenerativeAiConfig, verification: VerificationConfig) -> None:
    run_s = min(verification.verification_timeout_s, CheckoutLimits.accept_s) * DEADLINE_SHARE
    limits_s = {
        "AI_TIMEOUT_S": config.ai_timeout_s,
        "VERIFICATION_TIMEOUT_S": max(0, run_s - RESERVE_S) * AI_SHARE,
    }
    if too_low := " and ".join(name for name, limit_s in limits_s.items() if latency_s > limit_s):
        wait_s = round(min(limits_s.values()), 2)
        sys.exit(f"FAILED: an order waits only {wait_s} s. Raise {too_low}, or change GOOGLE_MODEL.")


def _require_settings(data_directory: Path, service: str, checked: GenerativeAiConfig | VerificationConfig) -> None:
    """A variable of this terminal does not reach a shop that is already running."""
    system = read_state(data_directory)
    if system is None or not system.processes or (pid := system.process(service).pid) is None:
        return
    with exit_on(ConfigError, psutil.Error):
        running = from_environment(type(checked), psutil.Process(pid).environ())
    for field in dataclasses.fields(checked):
        if getattr(running, field.name) != getattr(checked, field.name):
            sys.exit(
                f"FAILED: the running shop does not have this terminal's {field.metadata['variable']}. "
                "Start the shop and run this check with the same variables."
            )


async def _check(config: GenerativeAiConfig) -> float:
    """Returns the longer latency. Raises GenerativeAiError."""
    bought, *candidates = (Book(book.book_id, book.title, book.author) for book in load_catalogue()[: CANDIDATES + 1])
    order = Suspect(
        customer=Customer("Test Customer", "test.customer@example.org"),
        billing_address=Address("", "", "", "", "DE"),
        items=[OrderItem(bought.title, 1)],
        amount_cents=2_000,
        instrument=None,
    )
    assessment = assess(order, Thresholds(reject_score=80, review_score=60, copies_max=100))
    ai = GenerativeAi(dataclasses.replace(config, ai_timeout_s=_TIMEOUT_S))
    try:
        await ai.load()
        began_s = time.monotonic()
        opinion = await ai.ask(RISK, features(order, assessment), timeout_s=_TIMEOUT_S)
        fraud_s = time.monotonic() - began_s
        print(f"Fraud detection: {fraud_s:.2f} s. An ordinary order has risk {opinion.risk} of 100.", flush=True)
        began_s = time.monotonic()
        chosen, *_ = await Chooser(ai).choose([bought.title], candidates, SUGGESTIONS_MAX, timeout_s=_TIMEOUT_S)
        suggestions_s = time.monotonic() - began_s
        print(f'Suggestions: {suggestions_s:.2f} s. A reader of "{bought.title}" gets "{chosen.title}".', flush=True)
    finally:
        await ai.close()
    return max(fraud_s, suggestions_s)
