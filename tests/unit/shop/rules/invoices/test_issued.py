"""Documents keep their text. The file has records and documents as release 34aec63 wrote them, so never edit it."""

import re
from pathlib import Path

import msgspec
import pytest

from bookstore.shop.rules.invoices.document import document_of
from bookstore.shop.rules.invoices.rendering import render_documents
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.support.bookstore.local_queue import ADA


class Sample(msgspec.Struct):
    name: str
    record: ShopRecord
    documents: list[str]


SAMPLES = msgspec.json.Decoder(Sample).decode_lines(Path(__file__).with_name("issued_by_34aec63.jsonl").read_bytes())


def texts(record: ShopRecord) -> list[str]:
    documents = (document_of(record, number, ADA) for number, it in enumerate(record.entries, 1) if it.document)
    return [" ".join(re.sub("<[^>]+>", " ", render_documents([document])).split()) for document in documents]


@pytest.mark.parametrize("sample", SAMPLES, ids=lambda sample: sample.name)
def test_a_document_of_an_earlier_release_keeps_its_text(sample: Sample) -> None:
    assert texts(sample.record) == sample.documents
