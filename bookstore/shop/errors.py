"""The errors of shop operations. Their messages are written for the shop's owner."""

from bookstore.errors import InvalidInputError, ShopError

__all__ = [
    "InvalidInputError",
    "NotConfiguredError",
    "NotFoundError",
    "RefusedError",
    "ShopError",
    "UnavailableError",
    "is_unknown_method",
]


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


def is_unknown_method(error: ShopError) -> bool:
    """Whether an older server may lack the called method. With TLS, it denies a method that it does not know."""
    return error.code in ("unimplemented", "permission_denied")
