"""`python -m bookstore payments`: tries the shop's payment code against a Stripe sandbox.

    python -m bookstore payments check --currency GBP

It uses the shop's stored STRIPE_SECRET_KEY, or that variable, and refuses a live key. You pay once with a test card,
and the command checks expiry, the payment, refunds and events. It needs no running shop, and changes none.
"""

import argparse
import asyncio
import os
import sys
from pathlib import Path

import structlog
from babel.numbers import is_currency

from bookstore.cli import hints
from bookstore.cli.nodes import Commands, add_described, exit_on
from bookstore.launcher.owner_secrets import STRIPE_SECRET_KEY
from bookstore.shop.extensions.payment.config import StripeConfig
from utils.config import ConfigError, from_environment
from utils.rpc.errors import ServiceError


def add_parser(commands: Commands) -> None:
    parser = add_described(commands, "payments", __doc__)
    parser.set_defaults(run=run, uses_shop=False)
    actions = parser.add_subparsers(required=True, metavar="action")
    check = actions.add_parser("check", help="pay, expire and refund with the sandbox key in STRIPE_SECRET_KEY")
    check.add_argument("--currency", type=_currency, default="EUR", help="your shop's currency (default: %(default)s)")
    check.add_argument("--amount", help="the amount to pay (default: 20, or 2000 in a currency without decimals)")


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    with exit_on(ConfigError):
        config = from_environment(StripeConfig, STRIPE_SECRET_KEY.added_to(os.environ, data_directory))
    if not config.key:
        store = hints.command(data_directory, "secrets", "set", STRIPE_SECRET_KEY.name)
        sys.exit(f"Run `{store}`, and paste the secret key of a Stripe sandbox, which starts with sk_test_.")
    if config.is_live:
        sys.exit(
            "STRIPE_SECRET_KEY is a live key, which moves real money. "
            "For this command only, set the variable STRIPE_SECRET_KEY to a sandbox key (sk_test_...)."
        )
    from bookstore.shop.extensions.payment import sandbox_check  # noqa: PLC0415 - Stripe's SDK would slow down every other command

    with exit_on(ValueError, prefix="--amount: "):
        amount_cents = sandbox_check.amount_to_pay(arguments.amount, arguments.currency)
    # The command prints each failure itself, so the service's log lines would only repeat it.
    structlog.configure(logger_factory=structlog.ReturnLoggerFactory())
    with exit_on(sandbox_check.CheckFailedError, ServiceError, ConfigError, prefix="FAILED: "):
        asyncio.run(sandbox_check.run(config, amount_cents, arguments.currency, lambda line: print(line, flush=True)))
    print("All checks passed.")


def _currency(text: str) -> str:
    if not is_currency(text.upper()):
        raise argparse.ArgumentTypeError(f"{text!r} is not a currency code, such as EUR, GBP or JPY")
    return text.upper()
