"""The links that show a customer their own data. Order ids appear in logs and traces, so a link also has a secret."""

import hmac

from utils.domain.keyed_hashes import keyed_hash


class OrderLinks:
    """`key` is ORDER_ID_KEY. Never log a secret, or a path that has one."""

    def __init__(self, key: str) -> None:
        self._key = key

    def secret(self, order_id: str) -> str:
        return keyed_hash(self._key, "order link", order_id.encode()).hex()[:32]

    def is_valid(self, order_id: str, secret: str) -> bool:
        return hmac.compare_digest(self.secret(order_id).encode(), secret.encode())

    def document_path(self, order_id: str, number: int) -> str:
        """Returns the storefront's path for the invoice or credit note of the entry with this number."""
        return f"/invoices/{order_id}/{self.secret(order_id)}/{number}"

    def page_path(self, order_id: str) -> str:
        """Returns the storefront's path for the order's page, from which the order can be cancelled and withdrawn."""
        return f"/order/{order_id}/{self._page_secret(order_id)}"

    def opens_page(self, order_id: str, secret: str) -> bool:
        return hmac.compare_digest(self._page_secret(order_id).encode(), secret.encode())

    def _page_secret(self, order_id: str) -> str:
        # It differs from the secret of the documents, because customers forward those links, to an accountant say.
        return keyed_hash(self._key, "order page", order_id.encode()).hex()[:32]
