"""The one way in which the owner confirms a dangerous step: by typing the name of what is at stake.

An operation takes the typed text as its argument `confirm`, and calls `require_confirmation` before it changes
anything. The command line and the back office catch UnconfirmedError, ask for the name, and repeat the operation.
A name, unlike "yes", does not confirm the same command in the wrong terminal.
"""

import unicodedata

from bookstore.errors import RefusedError


class UnconfirmedError(RefusedError):
    """Nothing was changed. The operation succeeds if it is repeated with `name` as its argument `confirm`."""

    def __init__(self, consequence: str, *, name: str, typed: str) -> None:
        super().__init__(consequence, argument="confirm")
        self.name = name
        self.typed = typed


def require_confirmation(typed: str, *, name: str, consequence: str) -> None:
    """Raises UnconfirmedError unless `typed` is `name`: the shop's name, or an order's number.

    `consequence` tells the owner in whole sentences what the step does.
    """
    if not typed.strip() or _as_typed(typed) != _as_typed(name):
        raise UnconfirmedError(consequence, name=name, typed=typed)


def _as_typed(name: str) -> str:
    """Ignores case, spacing and the form of an apostrophe, which keyboards choose by themselves."""
    return "".join(unicodedata.normalize("NFKC", name).replace("’", "'").casefold().split())
