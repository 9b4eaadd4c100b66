"""Encrypts reasons, tracking links and discount codes at the queue's RPC boundary, so that callers see plain text.

Erasure cannot rewrite the log or a backup, so those should hold only ciphertext. The state machine only copies and
compares these texts, and needs no key. No peer is called, so a slow or unavailable one changes nothing.

- A shop below level 17 has unencrypted texts. It stays there while its nodes' keys differ (upgrade_gate.py).
- A node without a key stores them unencrypted, and reports that as a problem.
- `status` compares the fingerprints of the nodes' keys, so it finds a wrong key before its node leads.
- A node that cannot decrypt the queue's ciphertext returns UNREADABLE, and logs an error. The stored text stays.
- Clients of release 1.1 encrypt with the addresses' key. A node without that key returns their ciphertext unchanged,
  because those clients and the current ones can still decrypt it.
"""

from typing import Final, TypeVar

from msgspec.structs import replace

from utils.cluster.witnesses import fingerprint
from utils.domain.order import QueuedOrder
from utils.domain.order_record import AnyRecord
from utils.domain.personal import SEALED_PREFIX, UNREADABLE, is_sealed, may_have_sealed_texts, with_personal_texts
from utils.observe.logging import get_logger
from utils.storage.sealed_texts import open_text, seal_text, with_discount_code
from utils.storage.sealing import CannotOpenError, Sealer
from utils.storage.text_key import text_key_of

log = get_logger()

_T = TypeVar("_T")
# It tells the queue's ciphertext from a client's. `is_sealed` accepts both.
_OWN_PREFIX: Final = f"{SEALED_PREFIX}queue/"


class TextCipher:
    """A node's keys for texts. The arguments are the variables of the same names, and each may be empty."""

    def __init__(self, text_key: str = "", order_id_key: str = "", delivery_key: str = "") -> None:
        own_keys = text_key.split()
        address_keys = delivery_key.split()
        if order_id_key:
            own_keys.append(text_key_of(order_id_key))
            address_keys.append(order_id_key)
        self.has_key = bool(own_keys)
        self.fingerprints = [fingerprint(key) for key in own_keys]
        self._own = Sealer(own_keys)
        self._addresses = Sealer(address_keys)
        self._has_reported_missing_key = False

    def problem(self) -> str:
        """See `RpcServer.report_problem`."""
        if self.has_key:
            return ""
        return (
            "has no TEXT_KEY, so it cannot read encrypted reasons, tracking links and discount codes, and stores new "
            "ones unencrypted. Restart it with the key (docs/operate/security.md)."
        )

    def seal_change(self, change: _T, order_id: str) -> _T:
        if not self.has_key:
            return change
        return with_personal_texts(change, lambda text: text if is_sealed(text) else self._seal(text, order_id))

    def seal_order(self, order: QueuedOrder) -> QueuedOrder:
        if not (order.discount_code and self.has_key):
            return order
        return replace(order, discount_code=self._seal(order.discount_code, order.order_id))

    def open_texts(self, value: _T, order_id: str) -> _T:
        """Decrypts the `Personal` texts of a change or a record."""
        if not may_have_sealed_texts(value):
            return value
        return with_personal_texts(value, lambda text: self._open(text, order_id))

    def open_order(self, order: QueuedOrder) -> QueuedOrder:
        if not order.discount_code:
            return order
        return replace(order, discount_code=self._open(order.discount_code, order.order_id))

    def open_record(self, record: AnyRecord) -> AnyRecord:
        if record.order is not None and record.order.discount_code:
            record = replace(record, order=self.open_order(record.order))
        return with_discount_code(self.open_texts(record, record.order_id), self._addresses)

    def _seal(self, text: str, order_id: str) -> str:
        return seal_text(text, order_id, self._own, _OWN_PREFIX)

    def _open(self, text: str, order_id: str) -> str:
        if not is_sealed(text):
            return text
        is_own = text.startswith(_OWN_PREFIX)
        try:
            if is_own:
                return open_text(text, order_id, self._own, _OWN_PREFIX)
            return open_text(text, order_id, self._addresses)
        except CannotOpenError:
            if not is_own:
                return text
        # One list of orders could otherwise log thousands of lines.
        if not self._has_reported_missing_key:
            self._has_reported_missing_key = True
            log.error("TEXT_KEY does not decrypt some texts, so they are shown as unreadable", order_id=order_id)
        return UNREADABLE
