"""Fixtures of the trio's tests."""

from collections.abc import AsyncIterator

import pytest

from tests.integration.verification.services import History, VerificationServices, running_services
from utils.verification.events import Event
from utils.verification.runs import LocalRun


@pytest.fixture
async def trio() -> AsyncIterator[VerificationServices]:
    async with running_services() as running:
        yield running


@pytest.fixture
def history(monkeypatch: pytest.MonkeyPatch) -> History:
    """Every event of all three services, as it happens, with its clock."""
    history = History()
    happen = LocalRun.happen

    def recorded(run: LocalRun, event: Event) -> None:
        happen(run, event)
        history.append(event, run.clock)

    monkeypatch.setattr(LocalRun, "happen", recorded)
    return history
