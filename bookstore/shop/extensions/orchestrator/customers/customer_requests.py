"""Finds an order by its number, emails its link, and records a withdrawal. The caller decides who the customer is."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from bookstore.shop.extensions.orchestrator.queue_client import ShopQueue
from bookstore.shop.rules.changes.customer import SendLink, Withdraw
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.rules.record.withdrawal import Statement, Withdrawal, statement_owner
from orchestrator.identity import Identities
from orchestrator.model.problems import ComponentUnavailable, OrderNotFound
from orchestrator.status.order_lookup import CALL_TIMEOUT_S, TRANSIENT
from utils.domain.delivery import Delivery
from utils.domain.order_number import position_of
from utils.domain.order_result import OrderState
from utils.observe.logging import get_logger
from utils.rpc.errors import FailedPrecondition, NotFound, Unimplemented
from utils.storage.sealing import CannotOpenError, Sealer

log = get_logger()


class CustomerRequests:
    """Every call to the queue is idempotent, and raises ComponentUnavailable if its outcome is unknown."""

    def __init__(self, queue: ShopQueue, identities: Identities, sealer: Sealer, *, sends_email: bool = False) -> None:
        self._queue, self._identities, self._sealer = queue, identities, sealer
        self._sends_email = sends_email

    def find(self, number: str) -> ShopRecord | None:
        """Returns the approved order with this number, as people type it. The record has the encrypted data."""
        if (position := position_of(number)) is not None:
            with suppress(OrderNotFound), _problems():
                return self._queue.find_order(position, timeout_s=CALL_TIMEOUT_S)
        return None

    def delivery_of(self, record: ShopRecord) -> Delivery | None:
        """Returns the customer's data, or None if the record has none, or no key decrypts it."""
        try:
            return Delivery.decoded(self._sealer.open(record.delivery, record.order_id)) if record.delivery else None
        except CannotOpenError:
            log.warning("no key in DELIVERY_KEY or ORDER_ID_KEY decrypts an order's address", order_id=record.order_id)
            return None

    def statement_of(self, order_id: str, withdrawal: Withdrawal) -> Statement | None:
        """Returns None if the statement is erased, or no key decrypts it."""
        with suppress(CannotOpenError):
            return Statement.decoded(self._sealer.open(withdrawal.statement, statement_owner(order_id)))
        return None

    def send_link(self, order_id: str) -> None:
        """Queues an email to the order's own address. The queue limits how often. Raises OrderNotFound."""
        with _problems():
            self._queue.change(order_id, SendLink(), timeout_s=CALL_TIMEOUT_S)

    def withdraw(
        self, order_id: str, statement: Statement, *, is_verified: bool
    ) -> tuple[ShopRecord, Withdrawal | None]:
        """Returns the order and the withdrawal, which is None if the order has too many. Raises OrderNotFound."""
        key = self._identities.fingerprint({order_id: (statement.name, statement.comment, statement.email)}).hex()[:32]
        sealed = self._sealer.seal(statement.encoded(), statement_owner(order_id))
        change = Withdraw(is_verified, key, sealed, self._sends_email)
        with _problems():
            try:
                record = self._queue.change(order_id, change, timeout_s=CALL_TIMEOUT_S)
            except FailedPrecondition:
                record = self._queue.get_with_delivery(order_id, timeout_s=CALL_TIMEOUT_S)
                if record.state is not OrderState.APPROVED:
                    raise OrderNotFound("There is no such order.") from None
                log.warning("a withdrawal was not recorded, because the order has too many", order_id=order_id)
                return record, None
        return record, record.withdrawals[change.number_in(record) - 1]


@contextmanager
def _problems() -> Iterator[None]:
    try:
        yield
    except NotFound:
        raise OrderNotFound("There is no such order.") from None
    # A queue that is not upgraded yet may not know the change.
    except (*TRANSIENT, Unimplemented) as error:
        log.warning("the queue did not take a customer's request", error=error.message)
        raise ComponentUnavailable("The order is temporarily unavailable. Please try again.") from error
