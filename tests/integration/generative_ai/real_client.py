"""Connects the real generative AI client to a fake server."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import pytest

from utils.generative_ai import client as module
from utils.generative_ai.client import FAILURES_MAX, GenerativeAi, open_generative_ai
from utils.generative_ai.config import GenerativeAiConfig

KEY = "AIza-not-a-real-key"


@asynccontextmanager
async def client(url: str, failures_max: int = FAILURES_MAX, **settings: Any) -> AsyncIterator[GenerativeAi]:
    """Yields a loaded client. `settings` override fields of GenerativeAiConfig."""
    # Use a long timeout, so that a slow machine does not fail the test.
    settings = {"ai_timeout_s": 30} | settings
    ai = open_generative_ai(GenerativeAiConfig(google_api_key=KEY, google_api_base_url=url, **settings))
    assert ai is not None
    await ai.load()
    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(module, "FAILURES_MAX", failures_max)
            yield ai
    finally:
        await ai.close()
