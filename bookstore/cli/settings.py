"""`bookstore settings`: the shop's name, logo, language, currency, delivery prices, tax and payment methods.

    python -m bookstore settings export shop.toml        # writes the current settings, for you to edit
    python -m bookstore settings import shop.toml        # shows what would change
    python -m bookstore settings import shop.toml --yes

An import replaces all settings, and needs no restart. For a remote shop, --nodes names the database's nodes, and
--queue-nodes those of the order queue. See docs/shop/settings.md.
"""

import argparse
import contextlib
import sys
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Final

import httpx2

from bookstore.cli.book_output import console
from bookstore.cli.nodes import Commands, add_command, addressed_nodes, error_text, parse_addresses, write_export
from bookstore.launcher.system import ORCHESTRATOR, PAYMENT
from bookstore.shop import settings
from bookstore.shop.books.publishers import books_by_publisher
from bookstore.shop.checks import delivery_prices, duties
from bookstore.shop.checks.settings_checklist import stripe_problem
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, RefusedError, ShopError, UnavailableError
from bookstore.shop.settings import SettingsPreview
from bookstore.shop.settings_file.writing import Difference
from bookstore.shop.storage import ConflictError
from shop_rules.settings.schema import ShopSettings

STOREFRONT_TIMEOUT_S: Final = 15.0
_POLL_INTERVAL_S: Final = 0.1
_REPRICE: Final = "run `books export prices.csv`, correct its prices, and run `books import prices.csv --yes`"


def add_parser(commands: Commands) -> None:
    actions = add_command(commands, "settings", __doc__, run)
    importing = actions.add_parser("import", help="replace the settings with those in a TOML file")
    importing.add_argument("file", type=Path)
    importing.add_argument("--yes", action="store_true", help="apply the changes instead of only previewing them")
    importing.add_argument(
        "--keep-prices", action="store_true", help="change the currency although your prices are not converted"
    )
    # The option may stand before the action, beside --nodes, or after it.
    for parser, default in ((commands.choices["settings"], ()), (importing, argparse.SUPPRESS)):
        summary = "the order queue's nodes, which an import needs in addition to --nodes"
        parser.add_argument("--queue-nodes", type=parse_addresses, default=default, metavar="HOST:PORT", help=summary)
    export = actions.add_parser("export", help="write the settings as a TOML file, which can be imported again")
    export.add_argument("file", type=Path, nargs="?", help="default: standard output")


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    try:
        (_import if arguments.action == "import" else _export)(data_directory, arguments)
    except (UnavailableError, ConflictError) as error:
        sys.exit(f"{error_text(error)}. Nothing is lost: repeat the command.")
    except ShopError as error:
        sys.exit(error_text(error))


def _export(data_directory: Path, arguments: argparse.Namespace) -> None:
    with Shop(database_nodes=addressed_nodes(data_directory, arguments, "db_node")) as shop:
        content = settings.export_settings(settings.read_settings(shop))
    if arguments.file is None:
        # A TOML file is UTF-8, whatever the terminal's encoding.
        sys.stdout.buffer.write(content)
    else:
        write_export(arguments.file, content)
        console.print(f"Exported the settings to {arguments.file}")


def _import(data_directory: Path, arguments: argparse.Namespace) -> None:
    # Parse first, so that an invalid file is reported even if no shop is running.
    wanted = _read(arguments.file)
    if arguments.yes and bool(arguments.nodes) != bool(arguments.queue_nodes):
        sys.exit("An import into a remote shop needs both --nodes for the database and --queue-nodes for the queue.")
    database = addressed_nodes(data_directory, arguments, "db_node")
    queue = arguments.queue_nodes if arguments.nodes else addressed_nodes(data_directory, arguments, "order_queue")
    payment = [] if arguments.nodes else addressed_nodes(data_directory, arguments, PAYMENT)
    with Shop(database_nodes=database, queue_nodes=queue, payment_node=",".join(payment)) as shop:
        preview = settings.preview_settings(shop, wanted)
        for change in preview.changes:
            console.print(f"  {change.key}: {_describe(change)}")
        if not preview.changes:
            console.print("The shop already has these settings.")
        try:
            settings.check_settings(preview, keep_prices=arguments.keep_prices)
        except RefusedError as error:
            sys.exit(f"{error}.\nNothing was changed. To go ahead, add --keep-prices. Immediately after, {_REPRICE}.")
        unmet = duties.warnings(preview.before, preview.after, partial(books_by_publisher, shop))
        for warning in (*_warnings(preview), *unmet):
            console.print(warning, style="yellow")
        if preview.needs_stripe_check:
            unchecked = "Stripe is not checked with --nodes. The shop needs STRIPE_SECRET_KEY."
            problem = stripe_problem(shop, wanted.currency) if payment else unchecked
            if problem:
                console.print(problem, style="yellow")
        if not arguments.yes:
            if preview.changes:
                console.print("Nothing was changed yet: add --yes to apply these changes.")
            return
        version = settings.apply_settings(shop, preview, keep_prices=arguments.keep_prices)
    if arguments.nodes:
        console.print("Done. The storefront uses the settings within seconds.")
    elif _wait_for_storefront(addressed_nodes(data_directory, arguments, ORCHESTRATOR)[0], version):
        console.print("Done. The storefront uses these settings now.")
    else:
        console.print("The settings are stored, but the storefront has not confirmed them yet: check `status`.")


def _read(path: Path) -> ShopSettings:
    try:
        with path.open("rb") as file:
            return settings.read_file(file, path.parent)
    except OSError as error:
        sys.exit(f"{path} cannot be read: {error.strerror}")
    except InvalidInputError as error:
        sys.exit(f"{path}: {error}\nNothing was changed.")


def _describe(change: Difference) -> str:
    if change.key.startswith(("texts.", "notice.text")):
        return f"a new text of {len(change.after):,} characters" if change.after else "removed"
    before, after = (text.replace("\n", ", ") or "none" for text in (change.before, change.after))
    return f"{before} → {after}"


def _warnings(preview: SettingsPreview) -> Iterator[str]:
    if preview.repairs:
        yield "The stored settings are damaged, so the file is compared with the defaults. Check the currency."
    if preview.changes_currency:
        yield from _about_prices(preview)
    yield from _about_live_mode(preview)
    yield from _about_omissions(preview.before, preview.after)
    yield from delivery_prices.warnings(preview.after, remedy='give it countries = ["others"]')
    language_notice = settings.language_notice(preview.after.locale)
    if language_notice:
        yield language_notice
    if preview.after.pause.active:
        yield "With these settings, online orders are paused until you set pause.active to false."
    elif preview.before.pause.active:
        yield "The pause ends: customers can order again."


def _about_prices(preview: SettingsPreview) -> Iterator[str]:
    if preview.own_books:
        yield f"Prices are not converted. {preview.price_example('becomes')}. To set new prices, {_REPRICE}."
    elif preview.sample_books:
        yield f"Only sample books are on sale, and their prices are not converted. {preview.price_example('becomes')}."


def _about_live_mode(preview: SettingsPreview) -> Iterator[str]:
    before = preview.before
    after = preview.after
    if after.is_live and not before.is_live:
        yield (
            f"The shop goes live: it takes real payments ({', '.join(after.payment_methods)}), refuses simulated "
            "ones, and closes the lab."
        )
        yield (
            "Earlier orders with simulated payments become test orders for good, and are never packed or counted. "
            "`orders refund` returns their copies to the stock."
        )
        if preview.sample_books:
            yield (
                f"Sample books are still on sale ({len(preview.sample_books):,}), and customers can order them. "
                "`books remove` takes a book off sale, and `up --empty` starts a new shop without them."
            )
    if before.is_live and not after.is_live:
        yield "The shop stops being live: payments are simulated again, so anybody can order without paying."


def _about_omissions(before: ShopSettings, after: ShopSettings) -> Iterator[str]:
    """An import replaces all settings, so it deletes whatever the file leaves out."""
    if before.logo and not after.logo:
        yield "The file has no logo, so the shop's logo is removed. To keep it, start from `settings export`."
    old_publishers = {publisher.name for publisher in before.publishers}
    new_publishers = {publisher.name for publisher in after.publishers}
    removed = len(old_publishers - new_publishers)
    if removed:
        yield f"The file lacks {removed:,} of your publishers. To keep their addresses, start from `settings export`."


def _wait_for_storefront(address: str, version: int) -> bool:
    deadline = time.monotonic() + STOREFRONT_TIMEOUT_S
    with httpx2.Client(base_url=f"http://{address}", trust_env=False) as orchestrator:
        while time.monotonic() < deadline:
            with contextlib.suppress(httpx2.HTTPError):
                if int(orchestrator.get("/shop").headers.get("Settings-Version", 0)) >= version:
                    return True
            time.sleep(_POLL_INTERVAL_S)
    return False
