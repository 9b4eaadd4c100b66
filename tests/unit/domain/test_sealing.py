"""Encryption of an order's delivery details with the shop's keys."""

import pytest

from utils.domain.delivery import Delivery
from utils.domain.order import Address, Customer
from utils.storage.sealing import CannotOpenError, Sealer

DELIVERY = Delivery(
    Customer("Ada Lovelace", "ada@example.com"),
    Address("12 St James's Square", "London", "", "SW1Y 4JH", "United Kingdom"),
    "Express",
    gift_wrapping=True,
    gift_message="Happy birthday!",
)


def test_decryption_needs_one_of_the_shops_keys_and_the_same_order_id() -> None:
    sealed = Sealer(["old key"]).seal(DELIVERY.encoded(), "order 1")
    assert b"Ada" not in sealed
    assert Delivery.decoded(Sealer(["new key", "old key"]).open(sealed, "order 1")) == DELIVERY
    for keys, order, data in (
        (["new key"], "order 1", sealed),
        (["old key"], "order 2", sealed),
        (["old key"], "order 1", sealed[:-1]),
        (["old key"], "order 1", b""),
        (["old key"], "order 1", b"\x02" + sealed[1:]),
    ):
        with pytest.raises(CannotOpenError):
            Sealer(keys).open(data, order)


def test_the_first_key_encrypts() -> None:
    sealed = Sealer(["new key", "old key"]).seal(b"text", "order 1")
    assert sealed != Sealer(["new key", "old key"]).seal(b"text", "order 1")
    assert Sealer(["new key"]).open(sealed, "order 1") == b"text"


def test_a_traceback_shows_no_confidential_data() -> None:
    assert not any(text in repr((DELIVERY, DELIVERY.customer, DELIVERY.address)) for text in ("Ada", "ada@", "London"))


def test_data_encrypted_by_the_first_version_is_still_decrypted() -> None:
    """Shops have stored data in this format. If this test fails, the changed format needs a new version number."""
    sealed = bytes.fromhex(GOLDEN)
    assert Delivery.decoded(Sealer(["a key of the shop"]).open(sealed, "d" * 32)) == DELIVERY


GOLDEN = (
    "018afde6bb9952efdaa19235c41b5566348f75a4901412525a1398ef1dbe1c3565dbfb9e4a19d6413feae10d4d2dc21a16283bfcfb2fe31b"
    "54fd7c1f4a466ad26cf8ddfb038caec876769f073d7adad9e9fae207110500c1ce962cecf0b3bb6ebd9f89acc2f504efe6df4b94135676e0"
    "31d6b16570c7cabc980331395e9f7e7e46defcded632cab192a23ba233c67e2366f25123e8c7d833661b0304b21a2e72d98cfb93d44c5050"
    "a320504a28734848a447f28d183c3671bbfd113920124b00f9536fbd7340931446bb2766ad4b5ed1d65fe755da91246c4686eb6636d934fd"
    "1fbbfb601ff8771014407995a2f65e0516485773ade6655ee04dc5"
)
