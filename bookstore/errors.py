"""The errors that the shop library shares with the layer below it, which reads book lists."""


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
