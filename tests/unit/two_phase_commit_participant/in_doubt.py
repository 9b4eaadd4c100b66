"""A fake participant with transactions in doubt."""

import asyncio
from collections.abc import Sequence

from utils.two_phase_commit.messages import Acknowledgement, Attempt, Decision


class InDoubtParticipant:
    """A participant that applies decisions immediately."""

    def __init__(self, *in_doubt: Attempt) -> None:
        self.doubts = list(in_doubt)
        self.decided: list[Decision] = []
        self.progress = asyncio.Event()
        self.errors: list[Exception] = []

    async def in_doubt(self) -> Sequence[Attempt]:
        return self.doubts

    async def decide(self, decisions: Sequence[Decision]) -> Sequence[Acknowledgement]:
        if self.errors:
            raise self.errors.pop()
        self.decided += decisions
        for decision in decisions:
            self.doubts.remove(decision.attempt)
        self.progress.set()
        return [Acknowledgement(decision.attempt, done=True) for decision in decisions]
