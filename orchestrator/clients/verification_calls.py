"""The three calls of one order, where the workers leave their responses for the request's thread."""

import threading
import time
from collections.abc import Mapping
from concurrent.futures import Future

from orchestrator.clients.verification import REQUIRED, Finding, VerificationRun, VerificationService
from utils.rpc.blocking import PreparedCall
from utils.rpc.errors import DeadlineExceeded

# What a service has found, or what its call has raised.
Response = Finding | BaseException


class OrderCalls:
    """One run's calls and their responses. Workers call `deliver`, and the request's thread calls the rest.

    Waking that thread costs more than handling a response, so only a failure or the last response wakes it.
    """

    def __init__(self, run: VerificationRun, rpcs: Mapping[VerificationService, PreparedCall[Finding]]) -> None:
        self.order_id = run.order_id
        self.rpcs = rpcs
        self._suggestions_wait_s = run.suggestions_wait_s
        self._deadline = time.monotonic() + run.timeout_s
        self._changed = threading.Condition()
        self._responses: dict[VerificationService, Response] = {}
        self._cause: str | None = None

    def deliver(self, service: VerificationService, response: Response) -> None:
        with self._changed:
            self._responses[service] = response
            if service in REQUIRED:
                self._cause = self._cause or failure_of(response)
                if self._is_approved() and not self._uses_model():
                    self._deadline = time.monotonic() + self._suggestions_wait_s
            if self._cause or self._have_all_responded():
                self._changed.notify()

    def first_failure(self) -> str | None:
        """Returns the cause as soon as a required call fails or times out.

        Otherwise returns None, once the suggestions have arrived too, or their time is over.
        """
        with self._changed:
            while not self._cause and not self._have_all_responded():
                left_s = self._deadline - time.monotonic()
                if left_s <= 0:
                    return None if self._is_approved() else "unavailable"
                # An approval moves the deadline without waking this thread, but never to within this sleep.
                self._changed.wait(min(left_s, self._suggestions_wait_s))
            return self._cause

    def wait_for_all(self, timeout_s: float) -> None:
        with self._changed:
            self._changed.wait_for(self._have_all_responded, timeout_s)

    def cancel(self) -> None:
        """Cancels the RPCs that have no response yet, including any that a worker is about to send."""
        for rpc in self.rpcs.values():
            rpc.cancel()

    def responses(self) -> dict[VerificationService, Response]:
        """Call this after `cancel`. A response that has arrived counts even if its worker has yet to deliver it."""
        return {service: response_of(service, rpc) for service, rpc in self.rpcs.items()}

    def _have_all_responded(self) -> bool:
        return len(self._responses) == len(self.rpcs)

    def _is_approved(self) -> bool:
        return not self._cause and all(service in self._responses for service in REQUIRED)

    def _uses_model(self) -> bool:
        fraud = self._responses[VerificationService.FRAUD_DETECTION]
        return isinstance(fraud, Finding) and fraud.outcome.uses_model


def failure_of(response: Response) -> str | None:
    """Returns why a service has not approved the order, or None if it has."""
    if isinstance(response, BaseException):
        return "unavailable"
    if response.outcome.reasons:
        return response.outcome.reasons[0].code
    return "stopped" if response.outcome.stopped else None


def response_of(service: VerificationService, rpc: Future[Finding]) -> Response:
    """The RPC must have ended, or be cancelled."""
    if rpc.cancelled():
        return DeadlineExceeded(f"{service} took too long")
    return rpc.exception() or rpc.result()
