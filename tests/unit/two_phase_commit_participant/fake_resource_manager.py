"""A resource manager that returns scripted votes and records its calls."""

from utils.domain.order import Reason
from utils.two_phase_commit.messages import Attempt, Vote, VoteKind
from utils.two_phase_commit.participant import HoldResult, MemoryRecords, ParticipantCore
from utils.two_phase_commit.watermark import Watermark

SOLD_OUT = Reason("out_of_stock", "Sold out.")
YES = HoldResult(VoteKind.COMMIT)
NO = HoldResult(VoteKind.ABORT, (SOLD_OUT,))
BUSY = HoldResult(VoteKind.BUSY)


class FakeResourceManager:
    """Fails an assertion on any hold, commit or release that the protocol forbids."""

    def __init__(self) -> None:
        self.verdict = YES
        self.asked: list[Attempt] = []
        self.held: dict[str, Attempt] = {}
        self.committed: dict[str, Attempt] = {}

    def hold(self, attempt: Attempt, work: str) -> HoldResult:
        assert attempt.order_id not in self.held, "an older hold was not released"
        assert attempt.order_id not in self.committed
        self.asked.append(attempt)
        if self.verdict is YES:
            self.held[attempt.order_id] = attempt
        return self.verdict

    def commit(self, attempt: Attempt, work: str) -> str:
        assert self.held.pop(attempt.order_id) == attempt
        assert attempt.order_id not in self.committed, "committed twice"
        self.committed[attempt.order_id] = attempt
        return f"code of {attempt.epoch}.{attempt.number}"

    def release(self, attempt: Attempt, work: str) -> None:
        assert self.held.pop(attempt.order_id) == attempt


class Node(ParticipantCore[str]):
    """A participant core with its own resource manager and records."""

    def __init__(self) -> None:
        self.resource_manager = FakeResourceManager()
        self.memory = MemoryRecords[str]({}, Watermark())
        super().__init__(self.resource_manager, self.memory, host="database")

    def ask(self, of: Attempt) -> Vote:
        return self.prepare(of, 10, "work")
