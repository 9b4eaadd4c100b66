"""What orders hold of their customers: reads it with the shop's keys, and erases it."""

from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from orchestrator.identity import Identities
from utils.config import ConfigError, from_environment, variable
from utils.domain import spelling
from utils.domain.delivery import Delivery
from utils.pb import fulfilment_pb2, order_queue_pb2
from utils.rpc.errors import FailedPrecondition
from utils.sealing import CannotOpenError, Sealer

TIMEOUT_S = 10.0


@dataclass(frozen=True)
class _Keys:
    """As the orchestrator has them."""

    order_id_key: str = variable("ORDER_ID_KEY", default="", secret=True)
    delivery_key: str = variable("DELIVERY_KEY", default="", secret=True)


class CustomerData:
    def __init__(self, order_id_key: str, delivery_key: str = "") -> None:
        self._identities = Identities(order_id_key)
        self._sealer = Sealer([*delivery_key.split(), order_id_key])

    @classmethod
    def of(cls, data_directory: Path, *, is_elsewhere: bool) -> "CustomerData":
        """Takes the keys of the bookstore that runs here, or from the environment. Raises ConfigError."""
        keys, kept = from_environment(_Keys), data_directory / "secrets" / "order_id_key"
        order_id_key = keys.order_id_key if is_elsewhere or not kept.exists() else kept.read_text()
        if not order_id_key:
            raise ConfigError("ORDER_ID_KEY_FILE must name a copy of the orchestrator's key (docs/containers.md)")
        return cls(order_id_key, keys.delivery_key)

    def delivery(self, record: order_queue_pb2.OrderRecord) -> Delivery | None:
        """Returns None if the order has no such data, or if it was sealed with another key."""
        try:
            return Delivery.decoded(self._sealer.open(record.delivery, record.order_id))
        except CannotOpenError:
            return None

    def is_of(self, record: order_queue_pb2.OrderRecord, contact: str) -> bool:
        """Whether the order is of the customer with this email address or phone number."""
        if record.order.customer_hash == self._identities.customer_hash(spelling.code(contact)):
            return True
        # People write their phone number with other spaces each time.
        delivery = None if "@" in contact else self.delivery(record)
        return delivery is not None and spelling.key(delivery.customer.contact) == spelling.key(contact)

    async def erase(self, stub: Any, records: AsyncIterator[order_queue_pb2.OrderRecord], contact: str) -> None:
        """Erases one customer's data in all orders that need not be sent any more, and prints what it did."""
        found = 0
        async for record in records:
            if not self.is_of(record, contact):
                continue
            found += 1
            try:
                request = fulfilment_pb2.ErasePersonalDataRequest(order_id=record.order_id)
                await stub.ErasePersonalData(request, timeout=TIMEOUT_S)
                print(f"order {record.order_id}: erased")
            except FailedPrecondition as error:
                print(f"{error.message}: nothing is erased. Send or refund it, and repeat this command.")
        print(f"Orders of this customer: {found}")
