"""The interface of the providers that collect bills, and the provider for money that the owner handles."""

import asyncio
import enum
from collections.abc import Awaitable
from typing import Final, Protocol, TypeVar

import msgspec

from bookstore.shop.rules.billing.bill_events import Expired, RefundReported, Report
from bookstore.shop.rules.record.bill import Bill, BillRefund, RefundState
from utils.domain.order import QueuedOrder
from utils.rpc.errors import Unavailable

SET_KEY: Final = "Run `bookstore secrets set STRIPE_SECRET_KEY` with the secret key from Stripe's dashboard."

_T = TypeVar("_T")


class FailureCause(enum.StrEnum):
    NO_KEY = "no_key"
    KEY_REFUSED = "key_refused"
    PAGE_REFUSED = "page_refused"
    UNREACHABLE = "unreachable"


class Unusable(Unavailable):
    """The provider cannot be used for any bill. The message gives the owner the cause and the remedy."""

    def __init__(self, cause: FailureCause, message: str) -> None:
        super().__init__(message, cause=cause.value)
        self.cause = cause


def unreachable(what: str) -> Unusable:
    remedy = "The shop keeps trying. If this lasts, check the server's internet connection and status.stripe.com."
    return Unusable(FailureCause.UNREACHABLE, f"{what.rstrip('.')}. {remedy}")


async def in_time(call: Awaitable[_T], deadline: float | None) -> _T:
    """Raises Unusable at `deadline`, which is in event loop time."""
    try:
        async with asyncio.timeout_at(deadline):
            return await call
    except TimeoutError:
        raise unreachable("Stripe did not respond in time") from None


class BilledOrder(msgspec.Struct, frozen=True):
    order: QueuedOrder
    # The short order number that people see.
    number: str
    bill: Bill


class EventPage(msgspec.Struct, frozen=True):
    # Each entry is an order id and an event.
    entries: tuple[tuple[str, Report], ...] = ()
    # The cursor of the next page. Empty on the last page.
    next: str = ""


class LedgerLine(msgspec.Struct, frozen=True):
    """See utils/pb/billing.proto."""

    payment_id: str
    amount_cents: int
    currency: str
    is_refund: bool = False
    order_id: str = ""
    order_number: str = ""
    shop_name: str = ""


class LedgerPage(msgspec.Struct, frozen=True):
    lines: tuple[LedgerLine, ...] = ()
    # The cursor of the next page. Empty on the last page.
    next: str = ""
    is_sandbox: bool = False


class Provider(Protocol):
    """Performs the steps of bookstore/shop/rules/billing/bill_steps.py. A step returns None if there is nothing new.

    A provider keeps no state about bills, and any step can be repeated, also concurrently. Every method raises
    Unavailable while the provider cannot be used.
    """

    async def open(self, billed: BilledOrder) -> Report | None: ...

    async def read(self, billed: BilledOrder) -> Report | None: ...

    async def close(self, billed: BilledOrder) -> Report | None: ...

    async def refund(self, billed: BilledOrder, refund: BillRefund) -> Report | None: ...

    async def read_refund(self, billed: BilledOrder, refund: BillRefund) -> Report | None:
        """Never creates a refund."""

    async def events(self, since_ms: int, after: str = "", *, deadline: float | None = None) -> EventPage:
        """Lists what has happened at the provider. An event may be listed more than once.

        The page ends early at `deadline`, in event loop time, or if a request fails. Its cursor then continues with the
        first unread event. Unavailable means that no event could be read.
        """

    async def refunds(self, payment_id: str) -> list[Report]:
        """Reports the current state of each. Raises NotFound. A provider without records reports none."""
        return []

    async def disputes(self, payment_id: str) -> list[Report]:
        """Like `refunds`."""
        return []

    async def ledger(self, after: str = "") -> LedgerPage:
        """Lists all payments, and all refunds that have not failed. A provider without records lists none."""
        return LedgerPage()

    async def check(self, amount_cents: int, currency: str, *, fresh: bool = False, with_page: bool = False) -> None:
        """Raises Unusable, or FailedPrecondition with a message for the customer if the amount is not accepted.

        utils/pb/billing.proto explains the options.
        """


class ManualProvider(Provider):
    """Bank transfers and payments at the counter. Only the owner sees this money, and only the owner can return it."""

    async def open(self, billed: BilledOrder) -> None:
        return None

    async def read(self, billed: BilledOrder) -> None:
        return None

    async def close(self, billed: BilledOrder) -> Expired:
        return Expired()

    async def refund(self, billed: BilledOrder, refund: BillRefund) -> RefundReported:
        return owed(refund, "The payment was made to the shop directly, so the shop must return it.")

    async def read_refund(self, billed: BilledOrder, refund: BillRefund) -> None:
        return None

    async def events(self, since_ms: int, after: str = "", *, deadline: float | None = None) -> EventPage:
        return EventPage()

    async def check(self, amount_cents: int, currency: str, *, fresh: bool = False, with_page: bool = False) -> None:
        return None


def owed(refund: BillRefund, detail: str) -> RefundReported:
    return RefundReported(RefundState.OWED, refund.refund_id, amount_cents=refund.amount_cents, detail=detail)
