"""What the shop can add to the command line. The defaults describe the checkout alone."""

import functools
from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

from utils.extensions import load_extension

if TYPE_CHECKING:
    from bookstore.cli.checks import Checks
    from bookstore.connection import ClusterConnection


class Command(NamedTuple):
    # The module whose `add_parser` registers the command. It is imported only if the command is chosen.
    module: str
    # The command's line in --help.
    summary: str


class Extension:
    """Even --help loads this class and its subclass, so each method imports what it needs when it is called."""

    def commands(self, own: dict[str, Command]) -> dict[str, Command]:
        """Returns all commands in the order of --help, given the checkout's own."""
        return own

    def checks(self) -> "Checks":
        from bookstore.cli.checks import Checks  # noqa: PLC0415

        return Checks()

    def order_id(self, connection: "ClusterConnection", position: int) -> str:
        """Returns the id of the order whose number has this position. Raises ShopError."""
        from bookstore.operation import stuck_orders  # noqa: PLC0415

        return stuck_orders.id_at(connection, position)

    def take_copies(self, database_nodes: Sequence[str], name: str, copies: int) -> int:
        """Lowers a book's stock, and returns how many copies remain. Raises ShopError.

        The checkout alone takes `name` as the key of the stock, which is the title of a sample book.
        """
        from bookstore.connection import TIMEOUT_S, ClusterConnection  # noqa: PLC0415

        with ClusterConnection(database_nodes=database_nodes) as connection:
            return connection.run(connection.database.decrement_stock, name, copies, timeout_s=TIMEOUT_S)


@functools.cache
def installed() -> Extension:
    return load_extension("cli", Extension)()
