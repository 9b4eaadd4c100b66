"""Adds the shop's commands to the command line."""

from typing import Final

from bookstore.cli.extension import Command, Extension

# Each group follows one of the checkout's commands in --help.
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
        "back-office": Command("bookstore.shop.commands.back_office", "get into the back office"),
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
