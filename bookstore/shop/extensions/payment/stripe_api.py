"""The connection to Stripe: it sends requests through the SDK, classifies failures, and tracks Stripe's health."""

import logging
import re
import time
from collections.abc import Awaitable, Mapping
from contextlib import suppress
from email.utils import parsedate_to_datetime
from typing import Any, Final, TypeVar

import httpx2
import msgspec
import stripe

from bookstore.shop.extensions.payment.config import StripeConfig
from bookstore.shop.extensions.payment.provider import SET_KEY, FailureCause, Unusable, unreachable
from bookstore.shop.extensions.payment.stripe_health import Forbidden, StripeHealth
from utils.config import ConfigError
from utils.observe.logging import get_logger
from utils.rpc.errors import Unavailable

log = get_logger()

REQUEST_TIMEOUT_S: Final = 5.0
_KEY: Final = re.compile(r"[a-z]k_(live|test)_[\w*-]+")

_T = TypeVar("_T")


class Refused(Unavailable):
    """Stripe has rejected the request itself, and would reject it again. `metadata` has Stripe's `code` and `param`."""


class UnknownId(Unavailable):
    """The object does not exist in the key's account."""


class StoredFailure(Unavailable):
    """Stripe replays a server error for this idempotency key. The original request may still take effect."""


class StripeApi:
    def __init__(self, config: StripeConfig, *, timeout_s: float = REQUEST_TIMEOUT_S) -> None:
        # Telemetry would write a file in the home directory. The SDK's log would show keys and customers' data.
        stripe.enable_telemetry = False
        logging.getLogger("stripe").disabled = True
        try:
            self._http = stripe.HTTPXClient(timeout=timeout_s)
        except (ValueError, httpx2.InvalidURL):
            # The error's own message can quote the proxy's login.
            raise ConfigError(
                "Stripe's client cannot use the proxy settings: all_proxy, https_proxy and http_proxy must be URLs "
                "that start with http://, https:// or socks5://, and no_proxy must list hosts"
            ) from None
        # The SDK does not retry, because the queue hands out a failed step again.
        address = (config.api_base or stripe.DEFAULT_API_BASE).rstrip("/")
        self.v1 = stripe.StripeClient(config.key, base_addresses={"api": address}, http_client=self._http).v1
        # How far Stripe's clock is ahead of ours, according to the latest response.
        self.clock_offset_s = 0.0
        self.health = StripeHealth()

    async def call(self, request: Awaitable[stripe.StripeObject], kind: type[_T]) -> _T:
        """Awaits a request of `v1`. Raises Unavailable, whose message never contains a key or a response's body."""
        try:
            response = (await request).last_response
            assert response is not None
            self._read_clock(response.headers)
            result = msgspec.json.decode(response.body, type=kind)
        except stripe.StripeError as error:
            self._read_clock(error.headers or {})
            raise self._failure(error) from None
        except Exception as error:  # noqa: BLE001 - the SDK can raise anything for a malformed response
            self.health.failure = unreachable(f"Stripe's response cannot be read ({type(error).__name__})")
            log.error("alarm: Stripe's response cannot be read", kind=str(kind), error=type(error).__name__)  # noqa: TRY400
            raise self.health.failure from None
        self.health.responded()
        return result

    async def disconnect(self) -> None:
        await self.health.close()
        await self._http.close_async()  # type: ignore[no-untyped-call]

    def _read_clock(self, headers: Mapping[str, str]) -> None:
        with suppress(ValueError):
            self.clock_offset_s = parsedate_to_datetime(headers.get("Date", "")).timestamp() - time.time()

    def _failure(self, error: stripe.StripeError) -> Unavailable:
        status = error.http_status or 0
        # The exception's own message can quote a whole response. Stripe's message can quote a key.
        details: dict[str, Any] = error.error.to_dict() if error.error is not None else {}
        code = details.get("code")
        message = _KEY.sub("(key)", str(details.get("message") or ""))[:300]
        cause = f"Stripe responded with {status}: {message}" if message else f"Stripe responded with {status}"
        if code == "idempotency_key_in_use":
            return Unavailable(cause)
        if code == "resource_missing":
            return UnknownId(cause)
        if status in (400, 402) and details and not isinstance(error, stripe.RateLimitError):
            return Refused(_ended(message or cause), code=str(code or ""), param=str(details.get("param") or ""))
        if status >= 500 and (error.headers or {}).get("Idempotent-Replayed") == "true":
            return StoredFailure(cause)
        return self._report_unusable(error, status, cause)

    def _report_unusable(self, error: stripe.StripeError, status: int, cause: str) -> Unusable:
        """Logs a failure that would hit any request, and notes it in `health`."""
        if status == 401:
            failure = Unusable(
                FailureCause.KEY_REFUSED, f"Stripe does not accept the shop's key. {_ended(cause)} {SET_KEY}"
            )
        elif status == 403:
            remedy = f"Give the key that permission in Stripe's dashboard, or replace it. {SET_KEY}"
            failure = Forbidden(
                FailureCause.KEY_REFUSED, f"The shop's key lacks a permission. {_ended(cause)} {remedy}"
            )
        else:
            failure = unreachable(cause if status else f"Stripe cannot be reached ({type(error.__cause__).__name__})")
        if isinstance(failure, Forbidden):
            log.error("alarm: STRIPE_SECRET_KEY lacks a permission", cause=cause)
        elif failure.cause is FailureCause.KEY_REFUSED:
            log.error("alarm: Stripe does not accept STRIPE_SECRET_KEY", cause=cause)
        else:
            log.warning("a request to Stripe failed", cause=failure.message, request_id=error.request_id)
        self.health.failure = failure
        return failure


def _ended(sentence: str) -> str:
    return sentence if sentence.endswith((".", "!", "?")) else f"{sentence}."
