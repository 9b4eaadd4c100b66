"""The rule that an approved order is charged exactly once. The lab, `bookstore audit` and the chaos run share it."""

import enum
from collections.abc import Iterator, Sequence
from typing import Protocol

import msgspec


class ChargeRule(enum.StrEnum):
    """Each value is the message that reports a violation."""

    NOT_CHARGED = "an approved order has no capture"
    CHARGED_TWICE = "an order was captured more than once"
    CHARGED_WRONGLY = "a capture differs from its order"
    CHARGED_FOR_NOTHING = "a capture has no approved order"


class AuditedSale(msgspec.Struct, frozen=True):
    """An approved order with a simulated payment."""

    amount_cents: int
    confirmation_code: str


class AuditedCapture(Protocol):
    @property
    def amount_cents(self) -> int: ...

    @property
    def confirmation_code(self) -> str: ...


def check_captures(sale: AuditedSale | None, captures: Sequence[AuditedCapture]) -> Iterator[tuple[ChargeRule, str]]:
    """A sale is captured exactly once, for its amount. Any other order has no `sale`, and is not captured.

    Yields each broken rule, and the values that show it.
    """
    if sale is not None and not captures:
        yield ChargeRule.NOT_CHARGED, f"{sale.amount_cents} cents"
    if len(captures) > 1:
        yield ChargeRule.CHARGED_TWICE, f"{len(captures)} captures"
    for capture in captures:
        if sale is None:
            yield ChargeRule.CHARGED_FOR_NOTHING, f"{capture.amount_cents} cents"
            continue
        if capture.amount_cents != sale.amount_cents:
            yield ChargeRule.CHARGED_WRONGLY, f"{capture.amount_cents} cents instead of {sale.amount_cents}"
        if capture.confirmation_code != sale.confirmation_code:
            yield ChargeRule.CHARGED_WRONGLY, f"{capture.confirmation_code} instead of {sale.confirmation_code}"
