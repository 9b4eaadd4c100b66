"""Finds the call at which a participant went wrong. This only explains a run that has failed."""

from assignments.marking.participant_instance import Call, Instance

_NO_ATTEMPT = (0, 0)


class Obligations:
    """What the task demands of one participant after the messages that it has handled."""

    def __init__(self, instance: Instance) -> None:
        self._instance = instance
        self._highest = self._promised = self._aborted = _NO_ATTEMPT

    def broken_by(self, call: Call) -> str | None:
        """Takes each call after the instance has narrated it. The result continues a sentence about the instance."""
        if call.attempt is None or self._instance.done or self._instance.has_failed:
            return None
        mistake = self._mistake(call.method, call.attempt)
        self._highest = max(self._highest, call.attempt)
        if call.method == "abort":
            self._aborted = max(self._aborted, call.attempt)
        if call.method == "prepare" and self._instance.result:
            self._promised = max(self._promised, call.attempt)
        return mistake

    def _mistake(self, method: str, attempt: tuple[int, int]) -> str | None:
        instance = self._instance
        is_bound = self._promised == self._highest and self._promised > self._aborted
        if is_bound and attempt < self._promised and "release()" in instance.resource_calls:
            return f"releases what it has promised to attempt {self._promised}, because of a lower attempt"
        if attempt <= self._aborted and "hold() -> True" in instance.resource_calls:
            return "holds the resource for an attempt that is already aborted"
        if method == "abort" and attempt >= self._highest and instance.held:
            return "still holds the resource after the abort"
        can_count = attempt >= self._highest and attempt > self._aborted
        if method == "prepare" and can_count and not instance.result and not instance.is_declined:
            return "votes False, although the vote can count and the resource is available to this order"
        return None
