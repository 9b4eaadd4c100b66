"""The errors of shop operations. Their messages are written for the shop's owner."""

from bookstore.errors import (
    InvalidInputError,
    NotConfiguredError,
    NotFoundError,
    RefusedError,
    ShopError,
    UnavailableError,
)

__all__ = [
    "InvalidInputError",
    "NotConfiguredError",
    "NotFoundError",
    "RefusedError",
    "ShopError",
    "UnavailableError",
    "is_unknown_method",
]


def is_unknown_method(error: ShopError) -> bool:
    """Whether an older server may lack the called method. With TLS, it denies a method that it does not know."""
    return error.code in ("unimplemented", "permission_denied")
