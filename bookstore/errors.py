"""The errors of operations on a bookstore. Their messages are written for its owner."""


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
