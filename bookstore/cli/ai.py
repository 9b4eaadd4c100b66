"""`python -m bookstore ai`: sends the shop's two prompts to Google's generative AI, and prints their latency.

    python -m bookstore ai check

It uses the shop's stored GOOGLE_API_KEY, or that variable. The prompts describe a made-up order of sample books.
It needs no running shop, and changes none.
"""

import argparse
import asyncio
import dataclasses
import os
import sys
import time
from pathlib import Path
from typing import Final

import structlog

from bookstore.cli import hints
from bookstore.cli.nodes import Commands, add_described, exit_on
from bookstore.launcher.owner_secrets import OWNER_SECRETS
from fraud_detection.rules import Suspect, Thresholds, assess
from fraud_detection.second_opinion import RISK, features
from shop_rules.catalogue import load_catalogue
from suggestions.chooser import Chooser
from utils.config import ConfigError, from_environment
from utils.domain.order import Address, Book, Customer, OrderItem
from utils.generative_ai.client import GenerativeAi
from utils.generative_ai.config import GenerativeAiConfig
from utils.generative_ai.errors import GenerativeAiError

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
    if not config.google_api_key:
        store = hints.command(data_directory, "secrets", "set", _KEY.name)
        sys.exit(f"Run `{store}`, and paste a key from Google AI Studio.")
    # The command prints each failure itself, so the client's log lines would only repeat it.
    structlog.configure(logger_factory=structlog.ReturnLoggerFactory())
    try:
        slowest_s = asyncio.run(_check(config))
    except GenerativeAiError as error:
        sys.exit(f"FAILED: {error}. {error.explanation}".rstrip())
    if slowest_s > config.ai_timeout_s:
        sys.exit(f"FAILED: an order waits only {config.ai_timeout_s} s. Raise AI_TIMEOUT_S, or change GOOGLE_MODEL.")
    print(f"{config.google_model} responded to both prompts in time.")


async def _check(config: GenerativeAiConfig) -> float:
    """Returns the longer latency. Raises GenerativeAiError."""
    bought, *candidates = (Book(book.book_id, book.title, book.author) for book in load_catalogue()[:21])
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
        (chosen,) = await Chooser(ai).choose([bought.title], candidates, 1, timeout_s=_TIMEOUT_S)
        suggestions_s = time.monotonic() - began_s
        print(f'Suggestions: {suggestions_s:.2f} s. A reader of "{bought.title}" gets "{chosen.title}".', flush=True)
    finally:
        await ai.close()
    return max(fraud_s, suggestions_s)
