"""The queue stores reasons, tracking links and discount codes encrypted, and its callers see plain text."""

from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace
from structlog.testing import capture_logs

from bookstore.shop.rules.changes.change import Change
from bookstore.shop.rules.changes.fulfilment import Ship
from bookstore.shop.rules.changes.personal_data import Erase, EraseAll
from order_queue.config import QueueConfig
from order_queue.texts import TextCipher
from tests.support.bookstore.local_queue import ADA, KEY
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import TEXTS, MemoryQueue
from tests.support.order_queue.old_texts import seal_texts
from utils.config import from_environment
from utils.pb import change_pb2, order_queue_pb2 as pb
from utils.storage.sealing import CannotOpenError, Sealer
from utils.storage.text_key import text_key_of
from utils.wire.convert import queued_order_to_proto

ID = words.order(1).order_id
CODE = "ADA-40TH"
LINK = "https://post.example/RR1GB"
SHIP = Ship("monday", LINK)
ADDRESSES = Sealer([KEY])
DELIVERY = ADDRESSES.seal(replace(ADA, discount_code=CODE).encoded(), ID)


async def sold(texts: TextCipher = TEXTS, *, code: str = CODE) -> MemoryQueue:
    queue = MemoryQueue(texts=texts)
    order = queued_order_to_proto(replace(words.order(1), discount_code=code))
    await queue.call("Enqueue", pb.EnqueueRequest(order=order, fingerprint=words.fingerprint(1), delivery=DELIVERY))
    claimed = await queue.call("Dequeue", pb.DequeueRequest(executor_id="executor", epoch=1, max_orders=1))
    assert claimed.orders[0].order.discount_code in (code, CODE)
    queue.execute(ID)
    return queue


async def make(queue: MemoryQueue, change: Change) -> change_pb2.ChangeOrderResponse:
    text = msgspec.json.encode(change).decode()
    return await queue.call("ChangeOrder", change_pb2.ChangeOrderRequest(order_id=ID, change=text, operator="ada"))


def seen(response: change_pb2.ChangeOrderResponse) -> tuple[str, str]:
    return response.record.order.discount_code, response.record.sent.tracking_url


def stored(queue: MemoryQueue) -> list[str]:
    return [text for text in (CODE, LINK, "sealed:") if text in repr(queue.records)]


async def test_a_caller_gets_the_plain_texts_of_an_encrypted_record() -> None:
    queue = await sold()
    assert seen(await make(queue, SHIP)) == (CODE, LINK)
    assert stored(queue) == ["sealed:"]


async def test_a_node_without_a_key_stores_plain_texts() -> None:
    queue = await sold(TextCipher())
    assert seen(await make(queue, SHIP)) == (CODE, LINK)
    assert stored(queue) == [CODE, LINK]


async def test_an_unencrypted_link_is_recognised_when_it_is_repeated() -> None:
    queue = await sold()
    queue.commit(words.change(ID, SHIP, 1, "ada"))
    assert not (await make(queue, SHIP)).is_new
    assert (await make(queue, Ship("monday", "RR2GB"))).is_new


async def test_a_node_that_lost_its_key_marks_texts_as_unreadable_and_logs_it_once() -> None:
    queue = await sold()
    await make(queue, SHIP)
    queue.replica.texts = TextCipher()
    with capture_logs() as lines:
        assert seen(await make(queue, Ship("monday"))) == ("(encrypted with a missing key)",) * 2
    assert [line["log_level"] for line in lines if "TEXT_KEY" in line["event"]] == ["error"]
    queue.replica.texts = TEXTS
    assert seen(await make(queue, Ship("monday"))) == (CODE, LINK)


@pytest.mark.parametrize("texts", [TEXTS, TextCipher()], ids=["key", "lost key"])
async def test_every_erasure_includes_the_discount_code(texts: TextCipher) -> None:
    queue = await sold()
    await make(queue, SHIP)
    queue.replica.texts = texts
    assert seen(await make(queue, Erase())) == ("", "")
    assert stored(queue) == []


async def test_with_the_key_of_the_addresses_an_order_of_release_1_1_is_read_and_erased() -> None:
    queue = await sold(TextCipher(order_id_key=KEY), code="")
    assert seen(await make(queue, seal_texts(SHIP, ID, ADDRESSES))) == (CODE, LINK)
    assert not (await make(queue, SHIP)).is_new
    assert seen(await make(queue, EraseAll())) == ("", "")


def test_the_derived_key_opens_stored_texts_but_no_address() -> None:
    order = replace(words.order(1), discount_code="sealed:queue/ASIuVdAlD49sWWoSuO4rAjNHKXt877xfH4bpjk/iQU3fv30jyw==")
    for texts in (TextCipher(order_id_key=KEY), TextCipher(f"newer {text_key_of(KEY)}")):
        assert texts.open_order(order).discount_code == CODE
    with pytest.raises(CannotOpenError):
        Sealer([text_key_of(KEY)]).open(DELIVERY, ID)


def test_the_files_of_the_keys_may_be_missing(tmp_path: Path) -> None:
    node = {"NODE_ID": "a", "PORT": "1", "RAFT_PEERS": "a=127.0.0.1:1", "DATA_DIR": str(tmp_path)}
    files = dict.fromkeys(("TEXT_KEY_FILE", "ORDER_ID_KEY_FILE"), str(tmp_path / "key"))
    assert from_environment(QueueConfig, node | files).text_key == ""
    (tmp_path / "key").write_text("secret\n")
    assert from_environment(QueueConfig, node | files).text_key == "secret"
