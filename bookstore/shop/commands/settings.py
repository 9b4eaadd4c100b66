"""`bookstore settings`: the shop's name, logo, language, currency, delivery prices, tax and payment methods.

    python -m bookstore settings export shop.toml        # writes the current settings, for you to edit
    python -m bookstore settings import shop.toml        # shows what would change
    python -m bookstore settings import shop.toml --yes
    python -m bookstore settings reopen                  # lets a restored shop sell and pack again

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

from bookstore.cli import confirmation
from bookstore.cli.nodes import Commands, add_command, addressed_nodes, error_text, parse_addresses
from bookstore.cli.terminal import echo
from bookstore.connection import TIMEOUT_S
from bookstore.shop import settings
from bookstore.shop.books.publishers import books_by_publisher
from bookstore.shop.checks import closed_shop, delivery_prices, duties
from bookstore.shop.checks.settings_checklist import stripe_problem
from bookstore.shop.commands.export_file import write_export
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, RefusedError, ShopError, UnavailableError
from bookstore.shop.settings import SettingsPreview
from bookstore.shop.settings_file.writing import Difference
from bookstore.shop.storage import ConflictError
from utils.api import plain_http
from utils.cluster.topology import ORCHESTRATOR, PAYMENT
from utils.settings.schema import ShopSettings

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
    reopen = actions.add_parser("reopen", help="sell and pack again after a restore or a loss of data")
    for parser in (importing, reopen):
        confirmation.add_option(parser, "the shop's name, to go ahead without being asked")
    # The option may stand before the action, beside --nodes, or after it.
    for parser in (commands.choices["settings"], importing, reopen):
        default = () if parser is commands.choices["settings"] else argparse.SUPPRESS
        summary = "the order queue's nodes, which a change needs in addition to --nodes"
        parser.add_argument("--queue-nodes", type=parse_addresses, default=default, metavar="HOST:PORT", help=summary)
    export = actions.add_parser("export", help="write the settings as a TOML file, which can be imported again")
    export.add_argument("file", type=Path, nargs="?", help="default: standard output")


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    actions = {"import": _import, "export": _export, "reopen": _reopen}
    try:
        actions[arguments.action](data_directory, arguments)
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
        echo(f"Exported the settings to {arguments.file}")


def _reopen(data_directory: Path, arguments: argparse.Namespace) -> None:
    with _connect(data_directory, arguments, writes=True) as shop:
        was_waiting = confirmation.confirmed(arguments, lambda typed: settings.reopen(shop, confirm=typed))
        echo("The shop has reopened." if was_waiting else "The shop was not waiting, so nothing was changed.")
        for warning in _why_no_orders(settings.read_settings(shop)):
            echo(warning, style="yellow")


def _connect(data_directory: Path, arguments: argparse.Namespace, *, writes: bool) -> Shop:
    if writes and bool(arguments.nodes) != bool(arguments.queue_nodes):
        sys.exit("A change of a remote shop needs both --nodes for the database and --queue-nodes for the queue.")
    database = addressed_nodes(data_directory, arguments, "db_node")
    queue = arguments.queue_nodes if arguments.nodes else addressed_nodes(data_directory, arguments, "order_queue")
    payment = [] if arguments.nodes else addressed_nodes(data_directory, arguments, PAYMENT)
    return Shop(database_nodes=database, queue_nodes=queue, payment_node=",".join(payment))


def _import(data_directory: Path, arguments: argparse.Namespace) -> None:
    # Parse first, so that an invalid file is reported even if no shop is running.
    wanted = _read(arguments.file)
    with _connect(data_directory, arguments, writes=arguments.yes) as shop:
        preview = settings.preview_settings(shop, wanted)
        for change in preview.changes:
            echo(f"  {change.key}: {_describe(change)}")
        if not preview.changes:
            echo("The shop already has these settings.")
        try:
            settings.check_settings(preview, keep_prices=arguments.keep_prices)
        except InvalidInputError as error:
            sys.exit(f"{arguments.file}: {error}\nNothing was changed.")
        except RefusedError as error:
            sys.exit(f"{error}.\nNothing was changed. To go ahead, add --keep-prices. Immediately after, {_REPRICE}.")
        unmet = duties.warnings(preview.before, preview.after, partial(books_by_publisher, shop))
        for warning in (*_warnings(preview), *unmet):
            echo(warning, style="yellow")
        if preview.needs_stripe_check:
            unchecked = "Stripe is not checked with --nodes. The shop needs STRIPE_SECRET_KEY."
            problem = unchecked if arguments.nodes else stripe_problem(shop, wanted.currency)
            if problem:
                echo(problem, style="yellow")
        if not arguments.yes:
            if preview.changes:
                echo("Nothing was changed yet: add --yes to apply these changes.")
            return
        apply = partial(settings.apply_settings, shop, preview, keep_prices=arguments.keep_prices)
        version = confirmation.confirmed(arguments, lambda typed: apply(confirm=typed))
    if arguments.nodes:
        echo("Done. The storefront uses the settings within seconds.")
    elif _wait_for_storefront(addressed_nodes(data_directory, arguments, ORCHESTRATOR)[0], version):
        echo("Done. The storefront uses these settings now.")
    else:
        echo("The settings are stored, but the storefront has not confirmed them yet: check `status`.")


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
    yield from _why_no_orders(preview.after)
    if preview.before.is_paused and not preview.after.is_paused:
        yield "The pause ends: customers can order again."


def _why_no_orders(current: ShopSettings) -> Iterator[str]:
    if current.pause.active:
        yield "With these settings, online orders are paused until you set pause.active to false."
    yield from closed_shop.reasons(current)


def _about_prices(preview: SettingsPreview) -> Iterator[str]:
    if preview.own_books:
        yield f"Prices are not converted. {preview.price_example('becomes')}. To set new prices, {_REPRICE}."
    elif preview.sample_books:
        yield f"Only sample books are on sale, and their prices are not converted. {preview.price_example('becomes')}."


def _about_live_mode(preview: SettingsPreview) -> Iterator[str]:
    after = preview.after
    if preview.goes_live:
        yield (
            f"The shop goes live for good: it takes real payments ({', '.join(after.payment_methods)}), refuses "
            "simulated ones, and closes the lab."
        )
        yield (
            "Test orders and practice sales are refunded. Their copies return to the stock, unless you have set that "
            "book's stock since."
        )
    if preview.starts_real_payments and preview.sample_books:
        yield (
            f"Sample books are still on sale ({len(preview.sample_books):,}), so real payments need a confirmation. "
            "`books remove` takes a book off sale, and `up --empty` starts a new shop without them."
        )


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
    while time.monotonic() < deadline:
        with contextlib.suppress(ConnectionError):
            reply = plain_http.get(address, "/shop", timeout_s=TIMEOUT_S)
            if int(reply.headers.get("Settings-Version", 0)) >= version:
                return True
        time.sleep(_POLL_INTERVAL_S)
    return False
