"""The query encoder loads its model once, never blocks the event loop, and rejects queries when it is overloaded."""

import asyncio
import threading
from collections.abc import AsyncIterator, Sequence
from functools import partial
from pathlib import Path

import pytest

from suggestions import query_encoder as module
from suggestions.encoder import EncoderError
from suggestions.query_encoder import (
    IN_FLIGHT_MAX,
    EncoderBusyError,
    QueryEncoder,
    find_model,
)


class FakeEncoder:
    """Blocks until the test releases it, and records the threads that call it."""

    def __init__(self) -> None:
        self.texts: list[str] = []
        self.opened = 0
        self.broken = False
        self.threads: set[int] = set()
        self.may_encode = threading.Event()
        self.may_encode.set()

    def open(self, _model: Path) -> "FakeEncoder":
        self.opened += 1
        self.threads.add(threading.get_ident())
        if self.broken:
            raise EncoderError("no weights")
        return self

    def encode(self, texts: Sequence[str]) -> list[list[float]]:
        self.threads.add(threading.get_ident())
        assert self.may_encode.wait(10)
        self.texts += texts
        return [[float(len(text))] for text in texts]


@pytest.fixture
def fake() -> FakeEncoder:
    return FakeEncoder()


@pytest.fixture
async def encoder(fake: FakeEncoder) -> AsyncIterator[QueryEncoder]:
    encoder = QueryEncoder(partial(find_model, "here"), fake.open)
    yield encoder
    fake.may_encode.set()
    await encoder.close()


async def test_the_encoder_is_loaded_once_in_a_worker_thread(fake: FakeEncoder, encoder: QueryEncoder) -> None:
    with pytest.raises(EncoderBusyError):
        await encoder.vector_of("whale")
    assert {id(loaded) for loaded in await asyncio.gather(encoder.load(), encoder.load())} == {id(fake)}
    assert fake.opened == 1
    assert await encoder.vector_of("whale") == [5.0]
    assert threading.get_ident() not in fake.threads


async def test_each_text_is_encoded_once(fake: FakeEncoder, encoder: QueryEncoder) -> None:
    await encoder.load()
    vectors = await asyncio.gather(*(encoder.vector_of("whale") for _ in range(20)))
    assert vectors == [[5.0]] * 20
    await encoder.vector_of("whale")
    assert fake.texts == ["whale"]


async def test_texts_beyond_the_in_flight_limit_are_rejected(fake: FakeEncoder, encoder: QueryEncoder) -> None:
    await encoder.load()
    fake.may_encode.clear()
    held = [asyncio.create_task(encoder.vector_of(f"text {number}")) for number in range(IN_FLIGHT_MAX)]
    await asyncio.sleep(0)
    with pytest.raises(EncoderBusyError):
        await encoder.vector_of("one more")
    fake.may_encode.set()
    assert await asyncio.gather(*held) == [[6.0]] * IN_FLIGHT_MAX
    assert await encoder.vector_of("one more") == [8.0]


async def test_a_slow_encoding_times_out_but_is_cached(
    fake: FakeEncoder, encoder: QueryEncoder, monkeypatch: pytest.MonkeyPatch
) -> None:
    await encoder.load()
    fake.may_encode.clear()
    monkeypatch.setattr(module, "WAIT_S_MAX", 0.01)
    with pytest.raises(EncoderBusyError):
        await encoder.vector_of("whale")
    fake.may_encode.set()
    monkeypatch.undo()
    assert await encoder.vector_of("whale") == [5.0]
    assert fake.texts == ["whale"]


async def test_a_load_error_is_raised_to_every_caller(fake: FakeEncoder, encoder: QueryEncoder) -> None:
    fake.broken = True
    for _ in range(2):
        with pytest.raises(EncoderError):
            await encoder.load()
    assert fake.opened == 1
    with pytest.raises(EncoderBusyError):
        await encoder.vector_of("whale")
