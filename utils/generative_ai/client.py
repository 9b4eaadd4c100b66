"""Calls a generative model with a timeout, a concurrency limit and a circuit breaker.

    ai = open_generative_ai(config)
    try:
        opinion = await ai.ask(RISK, features, timeout_s=1.0)
    except GenerativeAiError:
        ...  # continue without the model

Every caller needs such a fallback. Never put a card, name, contact or address into a prompt.
"""

import asyncio
import contextlib
import secrets
import time
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, Final

from utils.generative_ai.config import NEEDS_CHOICE, GenerativeAiConfig
from utils.generative_ai.errors import Failure, GenerativeAiError
from utils.generative_ai.prompt import Prompt, ResponseT, document, parse
from utils.observe import metrics
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.runtime.tasks import Tasks

if TYPE_CHECKING:
    from utils.generative_ai.google_model import GoogleModel

log = get_logger()

# The circuit breaker: after FAILURES_MAX consecutive failures, calls are skipped for COOLDOWN_S seconds. One trial
# call follows each cooldown, and closes the breaker if it succeeds.
FAILURES_MAX: Final = 5
COOLDOWN_S: Final = 30.0
# If less time than this is available, the call is skipped, because no response could arrive in time.
TIMEOUT_S_MIN: Final = 0.02
# These failures occur before a request is sent. They are not the model's fault, so they are logged at DEBUG level.
_NOT_SENT: Final = frozenset({Failure.LOADING, Failure.BUSY, Failure.CIRCUIT_OPEN, Failure.NO_TIME})


class GenerativeAi:
    """A client for the model. Use it from one event loop only.

    Each call increments the counter `generative_ai.<prompt>.<outcome>`, where the outcome is "answered", "abandoned"
    (the caller cancelled) or a Failure. The breaker's trial in the background counts as a call of its own.
    """

    def __init__(self, config: GenerativeAiConfig) -> None:
        self._config = config
        self._model: GoogleModel | None = None
        self._in_flight = 0
        self._failures = 0
        self._latest_failure: Failure | None = None
        self._open_until = 0.0
        self._trials = Tasks()
        self._why_unused = ""
        metrics.watch("bookstore.circuit_breaker.open", lambda: time.monotonic() < self._open_until)

    async def load(self) -> None:
        """Creates the model's client. Until the client exists, every prompt fails with LOADING. Never raises."""
        try:
            self._model = await asyncio.to_thread(_open_model, self._config)
        except Exception as error:  # noqa: BLE001 (libraries raise many kinds for a wrong key, URL or proxy)
            # Log only the exception's type, because its message might contain the API key.
            log.warning("generative AI cannot be used: using the fallback", cause=type(error).__name__)
            self._why_unused = f"its client could not be created ({type(error).__name__})"
        else:
            log.info("generative AI is on; its key has not been tried yet", model=self._config.google_model)

    async def ask(
        self,
        prompt: Prompt[ResponseT],
        data: object,
        *,
        timeout_s: float,
        valid: Callable[[ResponseT], bool] = lambda _: True,
    ) -> ResponseT:
        """Returns a response that `valid` accepts.

        Waits at most `timeout_s` or the configured timeout, whichever is shorter. Any failure is counted, logged and
        then raised as GenerativeAiError.
        """
        return await _observed(prompt, self._ask(prompt, data, min(timeout_s, self._config.ai_timeout_s), valid))

    def problem(self) -> str:
        """See `RpcServer.report_problem`."""
        if not self._why_unused:
            return ""
        return f"works without generative AI, because {self._why_unused}. `bookstore ai check` tries it again."

    def missing_choice(self, is_shop_live: Callable[[], bool]) -> str:
        """Returns a problem, like `problem`, if a live shop has a key, and its owner has not said whether to use it."""
        if self._config.google_in_live_shop or not is_shop_live():
            return ""
        return (
            f"and fraud detection do not use GOOGLE_API_KEY, because {NEEDS_CHOICE}. "
            "Start the shop with that variable, or with GOOGLE_IN_LIVE_SHOP=off to end this warning."
        )

    async def close(self) -> None:
        await self._trials.close()
        if self._model is not None:
            await self._model.close()

    async def _ask(
        self, prompt: Prompt[ResponseT], data: object, timeout_s: float, valid: Callable[[ResponseT], bool]
    ) -> ResponseT:
        if self._model is None:
            raise GenerativeAiError(Failure.LOADING)
        if timeout_s < TIMEOUT_S_MIN:
            raise GenerativeAiError(Failure.NO_TIME)
        if self._in_flight >= self._config.ai_calls_max:
            raise GenerativeAiError(Failure.BUSY)
        if time.monotonic() < self._open_until:
            raise GenerativeAiError(Failure.CIRCUIT_OPEN)
        call = partial(self._call, self._model, prompt, data, timeout_s, valid)
        if self._failures >= FAILURES_MAX:
            self._open_until = time.monotonic() + COOLDOWN_S
            if self._latest_failure is Failure.TIMEOUT:
                # In a quiet shop, every order comes after a cooldown, and would wait for the whole timeout again.
                self._trials.start(_trial(prompt, call))
                raise GenerativeAiError(Failure.CIRCUIT_OPEN)
        return await call()

    async def _call(
        self,
        model: "GoogleModel",
        prompt: Prompt[ResponseT],
        data: object,
        timeout_s: float,
        valid: Callable[[ResponseT], bool],
    ) -> ResponseT:
        """Sends the prompt, and records the outcome for the circuit breaker and for `problem`."""
        self._in_flight += 1
        try:
            text = await self._generate(model, prompt, data, timeout_s)
            response = parse(prompt, text, valid)
        except GenerativeAiError as error:
            self._why_unused = f"its latest prompt failed ({error})"
            self._latest_failure = error.failure
            self._failures += 1
            if self._failures >= FAILURES_MAX:
                self._open_until = time.monotonic() + COOLDOWN_S
            raise
        finally:
            self._in_flight -= 1
        self._failures = 0
        self._open_until = 0.0
        self._why_unused = ""
        return response

    async def _generate(self, model: "GoogleModel", prompt: Prompt[ResponseT], data: object, timeout_s: float) -> str:
        marker = f"DATA-{secrets.token_hex(8)}"
        try:
            async with asyncio.timeout(timeout_s):
                return await model.generate(prompt.system_instruction(marker), document(data, marker), prompt.schema())
        except TimeoutError:
            raise GenerativeAiError(Failure.TIMEOUT, f"no response within {timeout_s:.2f} s") from None


async def _observed(prompt: Prompt[ResponseT], call: Awaitable[ResponseT]) -> ResponseT:
    """Counts the call's outcome, and logs its failure."""
    try:
        response = await call
    except GenerativeAiError as error:
        count(f"generative_ai.{prompt.name}.{error.failure}")
        write_log = log.debug if error.failure in _NOT_SENT else log.warning
        write_log("the call to generative AI failed", question=prompt.name, failure=error.failure, detail=error.detail)
        raise
    except asyncio.CancelledError:
        count(f"generative_ai.{prompt.name}.abandoned")
        raise
    count(f"generative_ai.{prompt.name}.answered")
    return response


async def _trial(prompt: Prompt[ResponseT], call: Callable[[], Awaitable[ResponseT]]) -> None:
    with contextlib.suppress(GenerativeAiError):
        await _observed(prompt, call())


def open_generative_ai(config: GenerativeAiConfig) -> GenerativeAi | None:
    """Returns a client, or None if no API key is set.

    Call the client's `load` method before the service starts, so that its first order uses the model too.
    """
    if not config.google_api_key:
        log.info("generative AI is off: GOOGLE_API_KEY is not set")
        return None
    if not config.live_shop_uses_model:
        log.info("GOOGLE_API_KEY is used only while the shop is not live", why=NEEDS_CHOICE)
    return GenerativeAi(config)


def _open_model(config: GenerativeAiConfig) -> "GoogleModel":
    # Imported lazily, because importing google-genai takes seconds.
    from utils.generative_ai.google_model import GoogleModel, warm_up  # noqa: PLC0415

    asyncio.run(warm_up(config))
    return GoogleModel(config)
