"""`python -m bookstore cluster log`: shows the entries of a node's Raft log, like etcd-dump-logs."""

import argparse
import contextlib
import json
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec

from bookstore.cli import order_argument
from bookstore.cli.nodes import addressed_nodes, exit_on
from bookstore.connection import ClusterConnection
from bookstore.errors import ShopError
from bookstore.operation import clusters
from bookstore.operation.log_entries import DecodedEntry, decode_entry
from utils.observe.log_text import printable
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.raft.core.messages import LogEntry, LogEntryKind
from utils.raft.errors import LogDamagedError
from utils.raft.io.log_reader import read_stored_log
from utils.rpc.channel import Channel
from utils.rpc.errors import PermissionDenied, Unimplemented
from utils.storage.formats import FormatTooNewError

# Without a range or an order, this many entries at the log's end are shown.
_LATEST: Final = 20
_PAGE: Final = 1_000
_TIMEOUT_S: Final = 5.0
# One entry may hold a thousand books.
_CONTENT_LENGTH_MAX: Final = 2_000
_ETCD: Final = "With etcd, the commands are stored in etcd, which this command cannot read."
_WITHOUT_RAFT: Final = {
    "order_executor": f"With Bully, the decisions are in the log of db_node. {_ETCD}",
    "payment": "Outside Kubernetes, payment is a single process with a journal.",
}


@dataclass(frozen=True)
class _Selection:
    first_index: int | None
    last_index: int | None
    # An order's id, or its start.
    order_id: str

    def indexes(self, log_end: int) -> range:
        last = min(self.last_index or log_end, log_end)
        first = self.first_index or (1 if self.order_id else max(1, last + 1 - _LATEST))
        return range(first, last + 1)

    def matches(self, entry: LogEntry) -> bool:
        """Commands store ids as text, so this also finds an entry that cannot be decoded."""
        return self.order_id.encode() in entry.data


class _Excerpt(msgspec.Struct, kw_only=True):
    """The selected entries of one node's log. --json prints these fields."""

    cluster: str
    node: str
    # A snapshot has replaced the entries up to this index.
    replaced_up_to: int
    last_index: int
    # A folder does not have the commit index.
    commit_index: int | None
    problems: Sequence[str] = ()
    entries: list[DecodedEntry]


def run(data_directory: Path, arguments: argparse.Namespace, service: str) -> None:
    """`service` is the cluster's name for `addressed_nodes`."""
    if arguments.first and arguments.last and arguments.first > arguments.last:
        sys.exit("--from must not be greater than --to.")
    is_number = arguments.order and not order_argument.is_id(arguments.order)
    if is_number and (arguments.node_folder or arguments.nodes):
        sys.exit("With --folder or --nodes, give the order's id, or its first eight characters, instead of its number.")
    if arguments.node_folder:
        if arguments.node or arguments.nodes:
            sys.exit("Give either a running node or --folder.")
        selection = _Selection(arguments.first, arguments.last, arguments.order or "")
        excerpt = _from_folder(arguments.cluster, arguments.node_folder, selection)
    else:
        addresses = addressed_nodes(data_directory, arguments, service)
        queue = addressed_nodes(data_directory, arguments, "order_queue") if is_number else []
        with exit_on(ShopError), ClusterConnection(queue_nodes=queue) as connection:
            with exit_on(ShopError, prefix="The number cannot be looked up in the queue, so give the order's id: "):
                order_id = order_argument.id_of(connection, arguments.order or "")
            selection = _Selection(arguments.first, arguments.last, order_id)
            excerpt = connection.run(_from_node, arguments.cluster, addresses, arguments.node, selection)
    if arguments.json:
        print(json.dumps(msgspec.to_builtins(excerpt), indent=2))
    else:
        _show(excerpt)


def _from_folder(cluster: str, folder: Path, selection: _Selection) -> _Excerpt:
    try:
        log = read_stored_log(folder)
    except LogDamagedError as error:
        sys.exit(error.damage)
    except FormatTooNewError as error:
        sys.exit(str(error))
    if log is None:
        sys.exit(f"{folder} has no Raft log. Name a node's DATA_DIR. {_WITHOUT_RAFT.get(cluster, _ETCD)}")
    if log.cluster_id != cluster:
        sys.exit(f"{folder} belongs to the cluster {log.cluster_id}, not to {cluster}")
    log_end = log.base.index + len(log.entries)
    indexes = selection.indexes(log_end)
    entries = [
        decode_entry(cluster, entry, is_committed=True if entry.index <= log.snapshot_index else None)
        for entry in log.entries
        if entry.index in indexes and selection.matches(entry)
    ]
    return _Excerpt(
        cluster=cluster,
        node=log.node_id,
        replaced_up_to=log.base.index,
        last_index=log_end,
        commit_index=None,
        problems=log.problems,
        entries=entries,
    )


async def _from_node(cluster: str, addresses: Sequence[str], node: str | None, selection: _Selection) -> _Excerpt:
    """Raises ShopError or ServiceError."""
    try:
        state = await clusters.describe(cluster, addresses, timeout_s=_TIMEOUT_S)
    except Unimplemented as error:
        raise ShopError(f"{cluster} has no Raft log. {_WITHOUT_RAFT.get(cluster, _ETCD)}") from error
    if not state.nodes or (node and node not in state.nodes):
        others = f", unlike {clusters.and_list(list(state.nodes))}" if state.nodes else ""
        who = f"{node} does not respond{others}" if node else f"No node of {cluster} responds"
        raise ShopError(f"{who}. Read a stopped node's log with --folder.")
    status = (state.nodes[node] if node else state.newest).status
    if status.cluster_id != cluster:
        raise ShopError(f"{status.node_id} belongs to the cluster {status.cluster_id}, not to {cluster}")
    async with contextlib.aclosing(Channel(state.addresses[status.node_id])) as channel:
        try:
            return await _read_pages(raft_pb2_grpc.RaftAdminServiceStub(channel), status, selection)
        except (Unimplemented, PermissionDenied) as error:
            why = f"{status.node_id} refused the call, as it does while it runs release 2.0 ({error.message})"
            raise ShopError(f"{why}. Name another node, or read its log with --folder.") from error


async def _read_pages(
    node: raft_pb2_grpc.RaftAdminServiceStub, status: raft_pb2.GetRaftStatusResponse, selection: _Selection
) -> _Excerpt:
    page = await node.ReadLog(raft_pb2.ReadLogRequest(), timeout=_TIMEOUT_S)
    remaining = selection.indexes(page.last_index)
    entries = []
    while remaining:
        request = raft_pb2.ReadLogRequest(first_index=remaining.start, entries_max=min(len(remaining), _PAGE))
        page = await node.ReadLog(request, timeout=_TIMEOUT_S)
        if not page.entries:
            break
        for message in page.entries:
            entry = LogEntry(message.index, message.term, LogEntryKind(message.kind), message.data)
            if entry.index in remaining and selection.matches(entry):
                entries.append(decode_entry(status.cluster_id, entry, is_committed=entry.index <= page.commit_index))
        remaining = range(page.entries[-1].index + 1, remaining.stop)
    return _Excerpt(
        cluster=status.cluster_id,
        node=status.node_id,
        replaced_up_to=page.replaced_up_to,
        last_index=page.last_index,
        commit_index=page.commit_index,
        entries=entries,
    )


def _show(excerpt: _Excerpt) -> None:
    committed = f"It is committed up to entry {excerpt.commit_index}."
    if excerpt.commit_index is None:
        committed = "A folder does not show how far it is committed."
    print(f"The log of {excerpt.node} ends with entry {excerpt.last_index}. {committed}")
    if excerpt.replaced_up_to:
        print(f"A snapshot has replaced the entries up to {excerpt.replaced_up_to}, so they cannot be shown.")
    for problem in excerpt.problems:
        print(f"Warning: {problem}")
    if not excerpt.entries:
        print("No entry matches.")
    for entry in excerpt.entries:
        state = ", not committed" if entry.is_committed is False else ""
        print(f"\nentry {entry.index}, term {entry.term}, {entry.kind}, {entry.size_bytes:,} bytes{state}")
        if text := _content_text(entry):
            print(f"  {printable(text)}")


def _content_text(entry: DecodedEntry) -> str:
    if entry.error:
        return f"It cannot be decoded: {entry.error}"
    text = "" if entry.content is None else json.dumps(entry.content, ensure_ascii=False)
    return text if len(text) <= _CONTENT_LENGTH_MAX else f"{text[:_CONTENT_LENGTH_MAX]}… (--json shows the rest)"
