"""One patient customer, who repeats an order with its key until it has a result, as the shop's page does."""

import contextlib
import random
import time
import uuid
from collections.abc import Iterator
from typing import Final

import httpx2

from benchmarks.drive import APPROVED, CUSTOMERS, REQUEST_TIMEOUT_S, TITLES
from utils.api.sample_order import order_body

_RETRY_S: Final = 1.0


def approvals(url: str, seconds: float) -> Iterator[float]:
    """Places one order after the other for `seconds`, and yields the latency of each approved one, in seconds."""
    deadline = time.monotonic() + seconds
    # The shop speaks plain HTTP, and loading the trusted certificates would delay the first order.
    with httpx2.Client(base_url=url, trust_env=False, verify=False) as http:
        while (ordered_at := time.monotonic()) < deadline:
            if _is_approved(http, deadline):
                yield time.monotonic() - ordered_at


def _is_approved(http: httpx2.Client, deadline: float) -> bool:
    body = order_body((TITLES[0], 1), user=random.choice(CUSTOMERS))
    headers = {"Idempotency-Key": uuid.uuid4().hex}
    while (left_s := deadline - time.monotonic()) > 0:
        with contextlib.suppress(httpx2.HTTPError):
            response = http.post("/checkout", json=body, headers=headers, timeout=min(left_s, REQUEST_TIMEOUT_S))
            if response.is_success:
                return bool(response.json()["status"] == APPROVED)
        time.sleep(_RETRY_S)
    return False
