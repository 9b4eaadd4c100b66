"""Captures the decision log for a backup, with any kind of election."""

import io

from order_executor.ports import Election
from utils.cluster.backup_service import Capture
from utils.two_phase_commit.decision_log import PublishFinished


async def capture_decisions(election: Election) -> Capture:
    """Raises NotLeader or Unavailable."""
    epoch = election.status.epoch
    # Only the leader of the epoch can record this no-op, and it then has every decision that a participant has seen.
    await election.record([PublishFinished(0)], epoch=epoch)
    data = election.decisions.snapshot()
    # Nothing refers to the indexes of the decision log, so a restored log can begin anywhere.
    return Capture(lambda: io.BytesIO(data), index=1, term=epoch)
