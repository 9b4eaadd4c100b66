"""The readiness of a cluster or service, as GET /readyz reports it."""

import re
from collections.abc import Sequence

import msgspec

from utils.cluster.node_status import NodeStatus


class Component(msgspec.Struct, frozen=True):
    ready: bool
    detail: str

    def without_node_name(self) -> "Component":
        return Component(self.ready, re.sub(r"\A\S+(?= leads )", "one node", self.detail))


def cluster_component(statuses: Sequence[NodeStatus], nodes: int) -> Component:
    """A cluster is ready if its log has space, and a majority of its voters follow one ready leader in one term.

    `statuses` has one entry for each response. If the leader reports no voters, all `nodes` count as voters.
    """
    leadership = _leadership(statuses, nodes)
    if problem := next((status.storage_problem for status in statuses if status.storage_problem), ""):
        return Component(ready=False, detail=f"{leadership.detail}; {problem}")
    return leadership


def _leadership(statuses: Sequence[NodeStatus], nodes: int) -> Component:
    leaders = [status for status in statuses if status.role == "leader" and status.ready]
    if not leaders:
        return Component(ready=False, detail=f"no leader is ready; {len(statuses)} of {nodes} nodes respond")
    leader = max(leaders, key=lambda status: status.term)
    counted = [status for status in statuses if not status.is_in_doubt]
    if leader.voters:
        # A removed node may still respond, and one node may respond at two addresses.
        by_id = {status.node_id: status for status in counted}
        counted = [by_id[voter] for voter, _ in leader.voters if voter in by_id]
        nodes = len(leader.voters)
    following = sum((status.term, status.leader_id) == (leader.term, leader.node_id) for status in counted)
    detail = f"{leader.node_id} leads {following} of {nodes} nodes in term {leader.term}"
    return Component(ready=following > nodes // 2, detail=detail)
