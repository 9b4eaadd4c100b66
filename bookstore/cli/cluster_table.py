"""The table of `bookstore cluster status`."""

from typing import Final

from bookstore.cli.table import Cell, print_table, table_of
from bookstore.operation.clusters import ClusterState
from utils.pb import raft_pb2

_NUMBERS: Final = ("term", "commit", "applied", "match", "lag", "snapshot")


def print_members(state: ClusterState) -> None:
    """Prints a row for each member, and for each node that responds although it is not a member."""
    table = table_of("node", "address", "role", *_NUMBERS, numbers=_NUMBERS)
    for member in state.newest.members:
        numbers = _known_numbers(state, member)
        cells = [str(numbers.get(column, "-")) for column in _NUMBERS]
        table.add_row(member.node_id, member.address, _role(state, member), *cells)
    member_ids = {member.node_id for member in state.newest.members}
    for node_id in state.nodes.keys() - member_ids:
        cells = ["-"] * len(_NUMBERS)
        table.add_row(node_id, state.addresses[node_id], Cell("not a member", "yellow"), *cells)
    print_table(table)


def _known_numbers(state: ClusterState, member: raft_pb2.Member) -> dict[str, int]:
    """Returns what the member says about itself, and what the leader says about it, by column."""
    numbers = {}
    description = state.nodes.get(member.node_id)
    if description:
        numbers["term"] = description.status.term
        numbers["commit"] = description.status.commit_index
        numbers["applied"] = description.status.last_applied
        numbers["snapshot"] = description.snapshot_index
    if member.HasField("match_index"):
        numbers["match"] = member.match_index
        numbers["lag"] = state.newest.status.last_log_index - member.match_index
    return numbers


def _role(state: ClusterState, member: raft_pb2.Member) -> str | Cell:
    if member.node_id not in state.nodes:
        return Cell("does not answer", "red")
    status = state.nodes[member.node_id].status
    if status.doubt:
        return Cell("recovering", "yellow")
    if not member.voter:
        return "learner"
    return Cell("leader", "bold") if status.role == "leader" else f"voter ({status.role})"
