"""Logs the roles of a Raft node."""

from typing import Final

from utils.observe import startup
from utils.observe.logging import get_logger
from utils.raft.core.ready import RaftRole, RoleChanged

log = get_logger()

ELECTION_STEP: Final = "elect a leader"


class RoleLog:
    """A log of role changes. A node without a majority repeats its pre-vote endlessly, which gets one warning."""

    def __init__(self, *, is_new: bool = False) -> None:
        """A node that `is_new` logs the steps of its first election at DEBUG, and only the result at INFO."""
        self._awaits_first_leader = is_new
        self._role = RaftRole.FOLLOWER
        self._has_warned = False

    def add(self, change: RoleChanged) -> None:
        role, term, leader_id = change.role, change.term, change.leader_id
        if leader_id is not None:
            startup.succeeded(ELECTION_STEP)
            self._awaits_first_leader = False
        is_repeated_pre_vote = role is self._role is RaftRole.PRE_CANDIDATE
        if not is_repeated_pre_vote:
            self._role = role
            self._has_warned = False
            write = log.debug if self._awaits_first_leader else log.info
            write("the role of this node changed", role=role.value, term=term, leader_id=leader_id, why=change.why)
        elif not self._has_warned and not startup.is_waiting(ELECTION_STEP, self._why_no_leader()):
            self._has_warned = True
            log.warning("this node's pre-votes get no majority", term=term, why=self._why_no_leader())

    def _why_no_leader(self) -> str:
        return "a first start needs every voter" if self._awaits_first_leader else "no majority yet"
