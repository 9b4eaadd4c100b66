"""Decrypts and encrypts the customer data in orders."""

from bookstore.shop import customer_matching
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.rules.record.withdrawal import Statement, Withdrawal, statement_owner
from utils.cluster.witnesses import fingerprint
from utils.domain import spelling
from utils.domain.delivery import Delivery
from utils.domain.keyed_hashes import customer_hash, keyed_hash
from utils.storage.sealed_texts import open_texts, with_discount_code
from utils.storage.sealing import CannotOpenError, Sealer
from utils.text import addresses


class CustomerData:
    """All methods but `opened` also accept protobuf records, so they use only the attributes that both types have."""

    def __init__(self, order_id_key: str, delivery_key: str = "") -> None:
        """The arguments must equal the orchestrator's ORDER_ID_KEY and DELIVERY_KEY."""
        self._order_id_key = order_id_key
        self.key_fingerprint = fingerprint(order_id_key)
        self.sealer = Sealer([*delivery_key.split(), order_id_key])

    def opened(self, record: ShopRecord) -> ShopRecord:
        """Decrypts the texts and the discount code of an order of release 1.1."""
        return open_texts(with_discount_code(record, self.sealer), self.sealer)

    def delivery(self, record: ShopRecord) -> Delivery | None:
        """Returns None if the order has no delivery data, or if the data was encrypted with another key."""
        try:
            return Delivery.decoded(self.sealer.open(record.delivery, record.order_id))
        except CannotOpenError:
            return None

    def sealed(self, delivery: Delivery, order_id: str) -> bytes:
        return self.sealer.seal(delivery.encoded(), order_id)

    def note(self, record: ShopRecord) -> str | None:
        """Returns the owner's private note, which may be empty, or None if it was encrypted with another key."""
        try:
            return self.sealer.open(record.note, _note_owner(record.order_id)).decode() if record.note else ""
        except CannotOpenError:
            return None

    def sealed_note(self, text: str, order_id: str) -> bytes:
        return self.sealer.seal(text.encode(), _note_owner(order_id)) if text else b""

    def statement(self, record: ShopRecord, withdrawal: Withdrawal) -> Statement | None:
        """Returns None if the statement is erased, or was encrypted with another key."""
        try:
            return Statement.decoded(self.sealer.open(withdrawal.statement, statement_owner(record.order_id)))
        except CannotOpenError:
            return None

    def hash_of(self, contact: str) -> str:
        """Returns the `customer_hash` of orders that were placed with this email address or phone number."""
        return customer_hash(self._order_id_key, spelling.code(contact))

    def keyed_hash(self, purpose: str, data: bytes) -> bytes:
        return keyed_hash(self._order_id_key, purpose, data)

    def was_placed_by(self, record: ShopRecord, contact: str) -> bool:
        """Returns whether the order belongs to the customer with this email address or phone number."""
        if record.order and record.order.customer_hash == self.hash_of(contact):
            return True
        # The same phone number has a different hash if it is written differently, so also compare the decrypted number.
        delivery = None if "@" in contact else self.delivery(record)
        return delivery is not None and customer_matching.has_phone(delivery, contact)

    def mentions(self, record: ShopRecord, text: str) -> bool:
        """Like `was_placed_by`, but `text` can also be a name or a postcode. Different people can match one text."""
        if record.order and record.order.customer_hash == self.hash_of(text):
            return True
        delivery = None if "@" in text else self.delivery(record)
        return delivery is not None and customer_matching.mentions(delivery, text)


def _note_owner(order_id: str) -> str:
    """Differs from the address's owner, so that neither ciphertext can be decrypted in place of the other."""
    return f"note of {order_id}"


def address_lines(delivery: Delivery) -> list[str]:
    return addresses.address_lines(delivery.recipient or delivery.customer.name, delivery.address)
