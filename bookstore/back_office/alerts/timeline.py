"""Follows each fault from check to check, and decides when the owner gets an email. It performs no I/O."""

import re
import textwrap
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from bookstore.shop.checks.health import HealthProblem

CHECK_INTERVAL_S: Final = 60.0
REPORTED_AFTER_S: Final = 15 * 60.0
# A fault that returns sooner is still the same one, so one that comes and goes causes neither silence nor a flood.
ENDED_AFTER_S: Final = 5 * 60.0
# Nothing is known about a longer time between two checks, in which the machine may have slept.
_STEP_S_MAX: Final = 3 * CHECK_INTERVAL_S
_SUMMARY_LENGTH_MAX: Final = 160
# An order's id gives access to the order. Its start suffices to search the logs.
_ORDER_ID: Final = re.compile(r"\b([0-9a-f]{8})[0-9a-f]{24}\b")


class ReportedFault(msgspec.Struct, frozen=True):
    """What is stored about a fault that has been reported."""

    identity: str
    summary: str
    since_ms: int


@dataclass(frozen=True, kw_only=True)
class News:
    """The contents of one email. It names every current fault, so that one outage causes one email."""

    # The texts that Today shows.
    current: Sequence[str]
    ended: Sequence[ReportedFault]
    # False if the email is due only because faults have ended.
    has_new_fault: bool
    # The faults whose end the owner awaits after this email.
    reported: tuple[ReportedFault, ...]


@dataclass
class _Course:
    fault: ReportedFault
    # From the latest check. It is empty if that has not found the fault.
    texts: Sequence[str] = ()
    present_s: float = 0.0
    absent_s: float = 0.0
    is_reported: bool = False

    @property
    def matters(self) -> bool:
        return self.is_reported or self.present_s >= REPORTED_AFTER_S

    @property
    def has_ended(self) -> bool:
        return self.absent_s >= ENDED_AFTER_S


class FaultTimeline:
    """The faults of the latest checks, by their identity."""

    def __init__(self) -> None:
        self._courses: dict[str, _Course] = {}

    def adopt(self, reported: Sequence[ReportedFault]) -> None:
        """Learns which faults are reported and not ended, also by an earlier process or another instance."""
        identities = {fault.identity for fault in reported}
        for identity, course in list(self._courses.items()):
            if course.is_reported and identity not in identities:
                del self._courses[identity]
        for fault in reported:
            course = self._courses.setdefault(fault.identity, _Course(fault))
            course.fault = fault
            course.is_reported = True

    def observe(self, problems: Sequence[HealthProblem], *, elapsed_s: float, now_ms: int) -> None:
        """Takes the result of a check. `elapsed_s` is the time since the previous one."""
        step_s = min(elapsed_s, _STEP_S_MAX)
        found: dict[str, list[str]] = {}
        for problem in problems:
            found.setdefault(problem.identity, []).append(_ORDER_ID.sub(r"\1", problem.text))
        for identity, texts in found.items():
            if course := self._courses.get(identity):
                course.present_s += step_s
                course.absent_s = 0.0
                course.texts = texts
            else:
                self._courses[identity] = _Course(ReportedFault(identity, _summary(texts[0]), now_ms), texts)
        # A fault that began during an outage was found in spite of it, so its end can be found too.
        outages = [self._courses[problem.identity].fault for problem in problems if problem.hides_others]
        hidden_before_ms = max((outage.since_ms for outage in outages), default=0)
        for identity in self._courses.keys() - found.keys():
            course = self._courses[identity]
            course.texts = ()
            if course.has_ended or course.fault.since_ms >= hidden_before_ms:
                course.absent_s += step_s
            else:
                course.absent_s = 0.0
            if course.has_ended and not course.matters:
                del self._courses[identity]

    def news(self) -> News | None:
        """Returns the email that is due, until `note_sent` is called."""
        courses = self._courses.values()
        current = [course for course in courses if course.texts]
        ended = [course for course in courses if course.has_ended]
        has_new_fault = any(course.matters and not course.is_reported for course in current)
        # The faults of one outage rarely end in the same minute.
        is_another_ending = any(course.matters and course.absent_s and not course.has_ended for course in courses)
        if not has_new_fault and (not ended or is_another_ending):
            return None
        awaited = [course for course in courses if (course.texts or course.is_reported) and not course.has_ended]
        return News(
            current=[text for course in current for text in course.texts],
            ended=[course.fault for course in ended],
            has_new_fault=has_new_fault,
            reported=tuple(course.fault for course in awaited),
        )

    def note_sent(self, news: News) -> None:
        for fault in news.ended:
            del self._courses[fault.identity]
        self.adopt(news.reported)


def _summary(text: str) -> str:
    """Returns the first sentence. The others are about the effect and the remedy."""
    sentence = re.split(r"(?<=\.) ", text)[0]
    return textwrap.shorten(sentence, _SUMMARY_LENGTH_MAX, placeholder="…")
