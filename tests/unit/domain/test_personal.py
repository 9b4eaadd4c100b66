"""Erasure follows the declarations on the fields, so each text that an order stores must be classified."""

from collections.abc import Iterator
from typing import Any, get_args

import msgspec

from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.domain.personal import personal_fields

# The texts that an erasure keeps. They are the shop's own, or the accounts need them.
_KEPT = {
    "AmountLine": "kind label",
    "Bill": "session_id url payment_id closed_by",
    "BillRefund": "refund_id copies provider_id operator",
    "BillTerms": "shop_name return_url country operator",
    "Book": "book_id title author",
    "Details": "reason",
    "Dispute": "dispute_id",
    "Entry": "method author reference document",
    "EntryLine": "name",
    "Mail": "refund_id",
    "BillNotice": "key text",
    "ShopRecord": "order_id fingerprint confirmation_code history",
    "Payee": "account_holder iban bic account",
    "PaymentInstrument": "brand last_four",
    "PricedItem": "book_key label sku location",
    "QueuedOrder": "order_id discount_code clock currency tax_percent",
    "ReadyMark": "operator packing_list",
    "Reason": "code message field",
    "WholeRefund": "operator refund_code",
    "Seller": "address email tax_number locale time_zone language note",
    "SentMark": "operator packing_list",
    "TimelineItem": "kind author subject",
    "Withdrawal": "closed_by",
}


def undeclared(kind: Any) -> Iterator[tuple[str, str]]:
    """Yields the struct and the name of each field that can hold a text and is not `Personal`."""
    if isinstance(kind, type) and issubclass(kind, msgspec.Struct):
        for field in msgspec.structs.fields(kind):
            if field.name not in personal_fields(kind):
                if has_text(field.type):
                    yield kind.__name__, field.name
                yield from undeclared(field.type)
    for inner in get_args(kind):
        yield from undeclared(inner)


def has_text(kind: Any) -> bool:
    return kind in (str, bytes) or any(map(has_text, get_args(kind)))


def test_each_text_of_an_order_is_declared_personal_or_known_to_be_kept() -> None:
    kept = {(struct, name) for struct, names in _KEPT.items() for name in names.split()}
    assert set(undeclared(ShopRecord)) == kept, (
        "declare a new field as Personal[...], unless it is never about a person"
    )
