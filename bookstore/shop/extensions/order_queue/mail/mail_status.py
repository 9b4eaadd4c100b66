"""What the queue's leader knows about the mail server, from the orchestrators' reports.

Nothing here is replicated. Every orchestrator reports every two seconds, and a new leader hands out all waiting
messages after a few seconds, so it soon knows as much as the old one.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from order_queue.wakeups import loop_time
from utils.pb import outbox_pb2 as pb

# An orchestrator that has not reported for this long has stopped.
SILENCE_S_MAX: Final = 7.0
_REFUSALS_MAX: Final = 1_000

# An order id, and the number of one of its messages.
Job = tuple[str, int]


@dataclass
class _Mailer:
    status: pb.ReportMailerRequest
    reported_at: float
    has_turn: bool = False


@dataclass
class _Refusal:
    recipient: str
    problem: str
    blames_shop: bool
    # True once a customer's message was accepted after this one was first refused, which shows that the account works.
    is_isolated: bool


class MailStatus:
    """The orchestrators' latest reports, failed logins and refused messages."""

    def __init__(self) -> None:
        # By id, in the order of their first reports.
        self._mailers: dict[str, _Mailer] = {}
        # By account: when the next login is allowed, and why the last one failed.
        self._failed_logins: dict[str, tuple[float, str]] = {}
        self._refusals: dict[Job, _Refusal] = {}

    def note_mailer(self, status: pb.ReportMailerRequest) -> pb.ReportMailerResponse:
        """Lets one orchestrator at a time check an account, and none during the pause after a failed login."""
        self._drop_outdated()
        now = loop_time()
        mailer = self._mailers.setdefault(status.mailer_id, _Mailer(status, now))
        earlier = self._failed_logins.get(status.account)
        # When a password is revoked, several orchestrators can fail before any has reported. Their pauses add up.
        if status.login_pause_ms and (earlier is None or status.failed_logins > mailer.status.failed_logins):
            start = earlier[0] if earlier else now
            self._failed_logins[status.account] = (start + status.login_pause_ms / 1_000, status.problem)
        mailer.status = status
        mailer.reported_at = now
        mailer.has_turn = False
        if failed := self._failed_logins.get(status.account):
            return pb.ReportMailerResponse(login_pause_ms=round((failed[0] - now) * 1_000), problem=failed[1])
        is_free = not any(it.has_turn for it in self._mailers.values() if it.status.account == status.account)
        mailer.has_turn = status.wants_check and is_free
        return pb.ReportMailerResponse(may_check=mailer.has_turn)

    def may_log_in(self, account: str) -> bool:
        self._drop_outdated()
        return account not in self._failed_logins

    def is_checking(self) -> bool:
        self._drop_outdated()
        return any(mailer.has_turn for mailer in self._mailers.values())

    def note_refusal(self, job: Job, recipient: str, problem: str, *, blames_shop: bool) -> None:
        """`problem` is empty if the refusal says nothing about the shop's account."""
        earlier = self._refusals.pop(job, None)
        if problem:
            self._refusals[job] = _Refusal(recipient, problem, blames_shop, bool(earlier and earlier.is_isolated))
        if len(self._refusals) > _REFUSALS_MAX:
            del self._refusals[next(iter(self._refusals))]

    def note_customer_reached(self) -> None:
        """The owner's messages prove less, because a server that refuses to relay still accepts its own addresses."""
        for refusal in self._refusals.values():
            refusal.is_isolated = True

    def summary(self, is_waiting: Callable[[Job], bool]) -> pb.GetMailStatusResponse:
        self._drop_outdated()
        self._refusals = {job: refusal for job, refusal in self._refusals.items() if is_waiting(job)}
        statuses = [mailer.status for mailer in self._mailers.values()]
        # After SMTP_URL has changed, the orchestrators that still have the old one are about to stop.
        current = [status for status in statuses if status.account == statuses[-1].account]
        problem = next((status.problem for status in current if status.problem), "") or self._refusal_problem()
        is_known = bool(problem) or any(status.is_checked for status in current)
        return pb.GetMailStatusResponse(problem=problem, is_known=is_known)

    def _refusal_problem(self) -> str:
        suspicious = [refusal for refusal in self._refusals.values() if not refusal.is_isolated]
        if certain := [refusal for refusal in suspicious if refusal.blames_shop]:
            return certain[-1].problem
        return suspicious[-1].problem if len({refusal.recipient for refusal in suspicious}) > 1 else ""

    def _drop_outdated(self) -> None:
        now = loop_time()
        self._mailers = {key: it for key, it in self._mailers.items() if now - it.reported_at < SILENCE_S_MAX}
        self._failed_logins = {account: it for account, it in self._failed_logins.items() if it[0] > now}
