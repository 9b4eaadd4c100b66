from collections.abc import AsyncIterator

import pytest

from tests.integration.verification.services import History, VerificationServices, running_services
from utils.verification.events import Event
from utils.verification.runs import LocalRun


@pytest.fixture
async def services() -> AsyncIterator[VerificationServices]:
    async with running_services() as running:
        yield running


@pytest.fixture
def history(monkeypatch: pytest.MonkeyPatch) -> History:
    """Records the events of all three services in the order that they happen, with their clocks."""
    history = History()
    happen = LocalRun.happen

    def recorded(run: LocalRun, event: Event) -> None:
        happen(run, event)
        history.append(event, run.clock)

    monkeypatch.setattr(LocalRun, "happen", recorded)
    return history
