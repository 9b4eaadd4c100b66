"""Calls Google's generative AI through google-genai.

Import this module only if an API key is set, because the import takes seconds and uses 65 MB of memory.
"""

import re
from collections.abc import AsyncIterator
from typing import Any, Final

import httpx2
import socksio
from google import genai
from google.genai import errors, types

from utils.generative_ai.config import GenerativeAiConfig
from utils.generative_ai.errors import Failure, GenerativeAiError

GOOGLE_URL: Final = "https://generativelanguage.googleapis.com"
# Only this API version accepts model names that end in "latest", such as our default.
API_VERSION: Final = "v1beta"
# A response needs only a few dozen tokens, but the model's reasoning tokens count towards this limit too.
OUTPUT_TOKENS_MAX: Final = 8_192
# This size limit is far larger than any response of OUTPUT_TOKENS_MAX tokens.
RESPONSE_BYTES_MAX: Final = 256 * 1_024


class _BoundedStream(httpx2.AsyncByteStream):
    """A response body that raises GenerativeAiError once it exceeds RESPONSE_BYTES_MAX."""

    def __init__(self, stream: httpx2.AsyncByteStream) -> None:
        self._stream = stream

    async def __aiter__(self) -> AsyncIterator[bytes]:
        received = 0
        async for chunk in self._stream:
            received += len(chunk)
            if received > RESPONSE_BYTES_MAX:
                raise GenerativeAiError(Failure.MALFORMED, f"more than {RESPONSE_BYTES_MAX} bytes")
            yield chunk

    async def aclose(self) -> None:
        await self._stream.aclose()


async def _bound(response: httpx2.Response) -> None:
    assert isinstance(response.stream, httpx2.AsyncByteStream)
    response.stream = _BoundedStream(response.stream)


def _reason(error: errors.APIError) -> str:
    """Returns Google's codes, such as "status 400 INVALID_ARGUMENT API_KEY_INVALID", and no free text."""
    codes = [error.status]
    match error.details:
        case {"error": {"details": [*details]}}:
            codes += [detail.get("reason") for detail in details if isinstance(detail, dict)]
    known = [code for code in codes if isinstance(code, str) and re.fullmatch(r"[A-Z_]{1,64}", code)]
    return " ".join((f"status {error.code}", *known[:3]))


class GoogleModel:
    """Use an instance from one event loop only."""

    def __init__(self, config: GenerativeAiConfig, transport: httpx2.AsyncBaseTransport | None = None) -> None:
        self._name = config.google_model
        self._key = config.google_api_key
        self._http = httpx2.AsyncClient(
            # Disable compression, because a small compressed body could expand to a huge one.
            headers={"Accept-Encoding": "identity"},
            limits=httpx2.Limits(max_connections=config.ai_calls_max),
            event_hooks={"response": [_bound]},
            transport=transport,
        )
        self._client = genai.Client(
            api_key=config.google_api_key,
            # Set explicitly, so that no environment variable can switch the client to Vertex AI.
            vertexai=False,
            http_options=types.HttpOptions(
                base_url=config.google_api_base_url or GOOGLE_URL,
                api_version=API_VERSION,
                httpx_async_client=self._http,
                # Retries are disabled, because an order cannot wait for one.
                retry_options=types.HttpRetryOptions(attempts=1),
                # Google rejects timeouts under 10 s, so none is set here. The class GenerativeAi enforces the timeout.
            ),
        )

    async def generate(self, system_instruction: str, message: str, schema: dict[str, Any]) -> str:
        """Raises GenerativeAiError."""
        try:
            response = await self._client.aio.models.generate_content(
                model=self._name,
                contents=message,
                config=types.GenerateContentConfig(
                    system_instruction=system_instruction,
                    max_output_tokens=OUTPUT_TOKENS_MAX,
                    response_mime_type="application/json",
                    response_json_schema=schema,
                ),
            )
            text = response.text
        except errors.APIError as error:
            # The text may quote the key.
            explanation = str(error.message or "").replace(self._key, "[the key]")
            raise GenerativeAiError(Failure.HTTP, _reason(error), explanation) from None
        except httpx2.TimeoutException:
            raise GenerativeAiError(Failure.TIMEOUT) from None
        except (httpx2.HTTPError, socksio.SOCKSError) as error:
            # httpx2 does not wrap the error for a SOCKS proxy that closes the connection.
            raise GenerativeAiError(Failure.CONNECTION, type(error).__name__) from None
        except (ValueError, TypeError, KeyError, AttributeError, RecursionError) as error:
            # google-genai raises these errors if the body is not the JSON that it expects.
            raise GenerativeAiError(Failure.MALFORMED, type(error).__name__) from None
        if not text:
            # A safety filter blocked the response, or reasoning used up the token limit.
            raise GenerativeAiError(Failure.EMPTY)
        return text

    async def close(self) -> None:
        await self._client.aio.aclose()
        await self._http.aclose()


async def warm_up(config: GenerativeAiConfig) -> None:
    """Runs a prompt in memory. google-genai builds its validators on first use, which would delay the first order."""
    body = {"candidates": [{"content": {"parts": [{"text": "{}"}]}}]}
    model = GoogleModel(config, httpx2.MockTransport(lambda _: httpx2.Response(200, json=body)))
    try:
        await model.generate("instruction", "message", {"type": "object"})
    finally:
        await model.close()
