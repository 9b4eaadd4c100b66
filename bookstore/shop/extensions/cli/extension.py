"""Adds the shop's commands and checks to the command line, and finds its orders and books by their names."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from bookstore.cli.extension import Command, Extension

if TYPE_CHECKING:
    from bookstore.cli.checks import Checks
    from bookstore.connection import ClusterConnection

# Each group follows one of the checkout's commands in --help. `orders` and `audit` replace the checkout's own.
_COMMANDS_AFTER: Final = {
    "cluster": {
        "settings": Command("bookstore.shop.commands.settings", "import and export the shop's settings"),
    },
    "secrets": {
        "books": Command("bookstore.shop.commands.books", "import, list, export, add, edit, restock and remove books"),
        "orders": Command("bookstore.shop.commands.orders", "list, pack, refund and export orders"),
        "ledger": Command("bookstore.shop.commands.ledger", "add up and export sales and money, for accounting"),
        "payments": Command("bookstore.shop.commands.payments", "try Stripe payments in a sandbox"),
    },
    "ai": {
        "back-office": Command("bookstore.back_office.command", "get into the back office"),
        "audit": Command(
            "bookstore.shop.commands.audit", "check the orders against payments, refunds, reservations and stock"
        ),
    },
}


class ShopExtension(Extension):
    def commands(self, own: dict[str, Command]) -> dict[str, Command]:
        commands: dict[str, Command] = {}
        for name, command in own.items():
            commands.setdefault(name, command)
            commands |= _COMMANDS_AFTER.get(name, {})
        return commands

    def checks(self) -> "Checks":
        from bookstore.shop.extensions.cli.checks import ShopChecks  # noqa: PLC0415

        return ShopChecks()

    def order_id(self, connection: "ClusterConnection", position: int) -> str:
        from bookstore.shop.sales import orders  # noqa: PLC0415

        return orders.id_at(connection, position)

    def take_copies(self, database_nodes: Sequence[str], name: str, copies: int) -> int:
        from bookstore.shop.books import catalogue  # noqa: PLC0415
        from bookstore.shop.connection import Shop  # noqa: PLC0415

        with Shop(database_nodes=database_nodes) as shop:
            return catalogue.take_copies(shop, name, copies)
