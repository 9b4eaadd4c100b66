"""Every change to a completed order. One RPC (ChangeOrder) and one command of the queue's log carry them all.

To add a change, define a subclass of `Change` in one of these modules. docs/develop/recipes.md has the recipe.
"""

import functools
import operator
from typing import Any, Final

from bookstore.shop.rules.changes import customer, fulfilment, mail_changes as outbox, money, personal_data
from bookstore.shop.rules.changes.change import Change

KINDS: Final[tuple[type[Change], ...]] = tuple(
    kind
    for module in (customer, fulfilment, money, outbox, personal_data)
    for kind in vars(module).values()
    if isinstance(kind, type) and issubclass(kind, Change) and kind.__module__ == module.__name__
)
# The tagged union, for decoding.
AnyChange: Final[Any] = functools.reduce(operator.or_, KINDS)
