"""Coalesces concurrent requests for the same order within this process.

Across processes, the queue's log deduplicates them.
"""

import threading
from collections.abc import Callable
from concurrent.futures import Future, wait
from dataclasses import dataclass, field

from orchestrator.model.problems import ComponentUnavailable, KeyReused
from utils.domain.order_record import OrderRecord


@dataclass(frozen=True)
class _Flight:
    fingerprint: bytes
    result: Future[OrderRecord] = field(default_factory=Future)


class SingleFlight:
    """Thread-safe. An entry is evicted as soon as the first request for its order completes."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._flights: dict[str, _Flight] = {}

    def run(
        self, order_id: str, fingerprint: bytes, accept: Callable[[], OrderRecord], *, timeout_s: float
    ) -> OrderRecord:
        """Calls `accept`, unless another request for the same order is already in flight.

        In that case, waits for the other request and shares its result or exception. Raises KeyReused if the two
        requests have different bodies, and ComponentUnavailable after `timeout_s`.
        """
        own = _Flight(fingerprint)
        with self._lock:
            flight = self._flights.setdefault(order_id, own)
        if flight is not own:
            return self._wait(flight, fingerprint, timeout_s)
        try:
            record = accept()
        except BaseException as error:
            own.result.set_exception(error)
            raise
        else:
            own.result.set_result(record)
            return record
        finally:
            with self._lock:
                del self._flights[order_id]

    def wait_for(self, order_id: str, *, timeout_s: float) -> None:
        """If this process is handling a request for the order, waits up to `timeout_s` for that request to finish."""
        with self._lock:
            flight = self._flights.get(order_id)
        if flight is not None:
            wait((flight.result,), timeout_s)

    def _wait(self, flight: _Flight, fingerprint: bytes, timeout_s: float) -> OrderRecord:
        if flight.fingerprint != fingerprint:
            raise KeyReused("This Idempotency-Key is in use for another order.")
        try:
            return flight.result.result(timeout_s)
        except TimeoutError:
            raise ComponentUnavailable(
                "The first request with this Idempotency-Key is still in progress. Please try again."
            ) from None
