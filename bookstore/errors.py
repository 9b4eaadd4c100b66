"""The errors of operations on a bookstore. Their messages are written for its owner."""

from typing import Final

# Why a live shop refuses orders after a restore, or after its owner has accepted a loss.
MUST_CATCH_UP: Final = "The shop's latest changes are lost, so it sells and packs nothing until you have caught up."


class ShopError(Exception):
    """`code` is the gRPC status if a service reported the error.

    `argument` names an argument that can fix the error.
    """

    def __init__(self, message: str, *, code: str = "", argument: str = "") -> None:
        super().__init__(message)
        self.code = code
        self.argument = argument


class InvalidInputError(ShopError):
    """An argument or an imported file is invalid."""


class NotFoundError(ShopError):
    """The book or order does not exist."""


class RefusedError(ShopError):
    """The current state of the order or the shop does not allow the operation."""


class NotConfiguredError(ShopError):
    """The operation needs a service address or a secret key that was not passed to Shop.

    `argument` names the missing argument.
    """


class UnavailableError(ShopError):
    """A service is down or timed out. The operation may have taken effect."""
