"""Asks a generative model. It limits the time and the number of calls, and stops asking while the model keeps failing.

    ai = open_generative_ai(config)
    try:
        answer = await ai.ask(RISK, features, timeout_s=1.0)
    except GenerativeAiError:
        ...  # go on without an answer

Every caller needs such a fallback. Never put a card, name, contact or address into a question.
"""

import asyncio
import secrets
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from utils.generative_ai.config import GenerativeAiConfig
from utils.generative_ai.errors import Failure, GenerativeAiError
from utils.generative_ai.prompt import AnswerT, Prompt, document, parse
from utils.observe import metrics
from utils.observe.counters import count
from utils.observe.logging import get_logger

if TYPE_CHECKING:
    from utils.generative_ai.google_model import GoogleModel

log = get_logger()

# After so many failures in a row, the model is left alone for this time, and again after each further failure.
FAILURES_MAX: Final = 5
REST_S: Final = 30.0
# With less time than this, no answer would come in time.
TIMEOUT_S_MIN: Final = 0.02
# No defect of the model, so the log mentions them only at DEBUG.
_NOT_ASKED: Final = frozenset({Failure.LOADING, Failure.BUSY, Failure.CIRCUIT_OPEN, Failure.NO_TIME})


class GenerativeAi:
    """Belongs to one event loop. Counts `generative_ai.<question>.<answered | abandoned | a Failure>`."""

    def __init__(self, config: GenerativeAiConfig) -> None:
        self._config = config
        self._model: GoogleModel | None = None
        self._in_flight = 0
        self._failures = 0
        self._rests_until = 0.0
        metrics.watch("bookstore.circuit_breaker.open", lambda: time.monotonic() < self._rests_until)

    async def load(self) -> None:
        """Opens the model. Until then every question fails with LOADING. Raises nothing."""
        try:
            self._model = await asyncio.to_thread(_open_model, self._config)
        except Exception as error:  # noqa: BLE001 (libraries raise many kinds for a wrong key, URL or proxy)
            # The message might quote the key.
            log.warning("generative AI cannot be used: the fallback answers", cause=type(error).__name__)
        else:
            log.info("generative AI is ready", model=self._config.google_model)

    async def ask(
        self,
        question: Prompt[AnswerT],
        data: object,
        *,
        timeout_s: float,
        valid: Callable[[AnswerT], bool] = lambda _: True,
    ) -> AnswerT:
        """Returns an answer that is `valid`, within `timeout_s` and the configured timeout.

        Raises GenerativeAiError, which is already counted and logged.
        """
        try:
            answer = await self._ask(question, data, min(timeout_s, self._config.ai_timeout_s), valid)
        except GenerativeAiError as error:
            count(f"generative_ai.{question.name}.{error.failure}")
            tell = log.debug if error.failure in _NOT_ASKED else log.warning
            tell("generative AI gave no answer", question=question.name, failure=error.failure, detail=error.detail)
            raise
        except asyncio.CancelledError:
            count(f"generative_ai.{question.name}.abandoned")
            raise
        count(f"generative_ai.{question.name}.answered")
        return answer

    async def close(self) -> None:
        if self._model is not None:
            await self._model.close()

    async def _ask(
        self, question: Prompt[AnswerT], data: object, timeout_s: float, valid: Callable[[AnswerT], bool]
    ) -> AnswerT:
        if self._model is None:
            raise GenerativeAiError(Failure.LOADING)
        if timeout_s < TIMEOUT_S_MIN:
            raise GenerativeAiError(Failure.NO_TIME)
        if self._in_flight >= self._config.ai_calls_max:
            raise GenerativeAiError(Failure.BUSY)
        if time.monotonic() < self._rests_until:
            raise GenerativeAiError(Failure.CIRCUIT_OPEN)
        self._in_flight += 1
        try:
            text = await self._generate(self._model, question, data, timeout_s)
            answer = parse(question, text, valid)
        except GenerativeAiError:
            self._failures += 1
            if self._failures >= FAILURES_MAX:
                self._rests_until = time.monotonic() + REST_S
            raise
        finally:
            self._in_flight -= 1
        self._failures = 0
        return answer

    async def _generate(self, model: "GoogleModel", question: Prompt[AnswerT], data: object, timeout_s: float) -> str:
        marker = f"DATA-{secrets.token_hex(8)}"
        try:
            async with asyncio.timeout(timeout_s):
                return await model.generate(
                    question.system_instruction(marker), document(data, marker), question.schema()
                )
        except TimeoutError:
            raise GenerativeAiError(Failure.TIMEOUT, f"{timeout_s:.2f} s") from None


def open_generative_ai(config: GenerativeAiConfig) -> GenerativeAi | None:
    """Returns None if there is no key. Run `load` in the background, because it is slow."""
    if not config.google_api_key:
        log.info("generative AI is off: GOOGLE_API_KEY is not set")
        return None
    return GenerativeAi(config)


def _open_model(config: GenerativeAiConfig) -> "GoogleModel":
    # This import takes seconds.
    from utils.generative_ai.google_model import GoogleModel  # noqa: PLC0415

    return GoogleModel(config)
