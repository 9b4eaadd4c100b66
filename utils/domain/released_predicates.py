"""The released predicates of `OrderRecord`. Each is a reading of the named states, which new code asks instead."""

from collections.abc import Callable
from typing import Any, cast

from utils.domain.order_states import HoldReason, PaymentState, Transition


def _reading(read: Callable[[Any], bool]) -> bool:
    return cast("bool", property(read))


class ReleasedPredicates:
    __slots__ = ()

    is_sold = _reading(lambda it: it.payment is PaymentState.PAID)
    is_to_be_sent = _reading(lambda it: it.allows(Transition.HAND_OVER))
    is_to_be_packed = _reading(lambda it: it.allows(Transition.MARK_READY))
    is_collected = _reading(lambda it: it.is_sent and it.sent is not None and it.sent.is_collected)
    is_held_for_review = _reading(lambda it: it.has_hold(HoldReason.REVIEW))
