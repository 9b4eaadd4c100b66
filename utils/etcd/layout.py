"""The layout of the keys in etcd, and all transactions on them.

The keys begin with `/bookstore/v1/<namespace>/<cluster id>/`, where v1 is the version of this format. The namespace
identifies a shop, and is left out if it is empty.

    now/leader                the current leader, attached to its lease; the key's create revision is the term
    now/head                  the index of the last command in the log
    log/<index>               a batch of commands that starts at this index, and the term in which it was appended
    snapshot                  the index and the number of chunks of the latest snapshot
    snapshots/<index>/<n>     the chunks of a snapshot

Writes are fenced: a transaction writes only if the leader key still belongs to the writer's term. etcd checks the term
atomically with the write, so a deposed leader cannot write, even if it still believes that it leads.

A node that starts also checks for its own cluster's keys in later format versions. Otherwise the node would start an
empty log beside those keys. No transaction reads a key of another namespace.
"""

from collections.abc import Sequence

import msgspec

from utils.pb import etcd_pb2 as pb
from utils.storage.formats import FormatTooNewError

VERSION = 1
# The version comes before the namespace, so one range for all versions would include the keys of other shops.
LATER_VERSIONS = range(VERSION + 1, VERSION + 10)

# A read returns at most this many batches, so that the response fits in one gRPC message even with the largest
# commands.
APPENDS_PER_READ = 12


class EtcdLeader(msgspec.Struct, frozen=True, array_like=True):
    node_id: str
    # The host:port on which the leader serves.
    address: str


class CommandBatch(msgspec.Struct, frozen=True, array_like=True):
    """Commands that were appended together. Their etcd key contains the log index of the first one."""

    term: int
    commands: tuple[bytes, ...]


class SnapshotPointer(msgspec.Struct, frozen=True, array_like=True):
    last_included_index: int
    chunks: int


class View(msgspec.Struct, frozen=True):
    """The state of the cluster in etcd, as returned by one `Layout.look` transaction."""

    revision: int
    # The current leader's term, or 0 if there is no leader.
    term: int
    leader: EtcdLeader | None
    head: int
    snapshot: SnapshotPointer | None
    # The next batches in the log, each paired with the index of its first command. More batches may follow them.
    entries: tuple[tuple[int, CommandBatch], ...]


_encode = msgspec.msgpack.Encoder().encode
_leader_decoder = msgspec.msgpack.Decoder(EtcdLeader)
_batch_decoder = msgspec.msgpack.Decoder(CommandBatch)
_snapshot_decoder = msgspec.msgpack.Decoder(SnapshotPointer)


class Layout:
    """The keys of one cluster. It builds their transactions and decodes the responses, without any I/O."""

    def __init__(self, cluster_id: str, namespace: str = "") -> None:
        self._name = f"{namespace}/{cluster_id}" if namespace else cluster_id
        root = self.prefix = self._prefix_in(VERSION)
        # Followers watch this key range, which changes whenever the leader changes or the log grows.
        self.watch_start = root + b"now/"
        self.watch_end = root + b"now0"
        self._leader = self.watch_start + b"leader"
        self._head = self.watch_start + b"head"
        self._log = root + b"log/"
        self._log_end = root + b"log0"
        self._snapshot = root + b"snapshot"
        self._chunks = root + b"snapshots/"

    def look(self, after: int) -> pb.TxnRequest:
        """Reads the leader, the last log index, the snapshot pointer, and the commands that follow index `after`.

        Decode the response with `view`.
        """
        log = _get(self._log_key(after + 1), self._log_end, APPENDS_PER_READ)
        return pb.TxnRequest(success=[_get(self._leader), _get(self._head), _get(self._snapshot), log])

    def follow(self, after: int) -> pb.TxnRequest:
        """Like `look`, but reads no commands if the next one was compacted, because they cannot be applied yet."""
        request = self.look(after)
        request.failure.extend(request.success)
        request.compare.append(_is_absent(self._log_key(after + 1)))
        _, _, _, log = request.success
        log.request_range.ClearField("range_end")
        return request

    def view(self, response: pb.TxnResponse) -> View:
        """Decodes the response to `look`, to `follow`, or to a failed `append`."""
        leader, head, snapshot, log = (part.response_range for part in response.responses)
        return View(
            revision=response.header.revision,
            term=leader.kvs[0].create_revision if leader.kvs else 0,
            leader=_leader_decoder.decode(leader.kvs[0].value) if leader.kvs else None,
            head=int(head.kvs[0].value) if head.kvs else 0,
            snapshot=_snapshot_decoder.decode(snapshot.kvs[0].value) if snapshot.kvs else None,
            entries=tuple((self._index_of(pair.key), _batch_decoder.decode(pair.value)) for pair in log.kvs),
        )

    def read_version(self, version: int) -> pb.TxnRequest:
        """Reads this cluster's first key in a later format version. Pass the response to `require_unused`."""
        prefix = self._prefix_in(version)
        return pb.TxnRequest(success=[_get(prefix, _end_of(prefix), limit=1)])

    def require_unused(self, version: int, response: pb.TxnResponse) -> None:
        """Raises FormatTooNewError if `read_version` found a key."""
        if found := response.responses[0].response_range.kvs:
            raise FormatTooNewError(f"{found[0].key.decode(errors='replace')} in etcd", version, VERSION)

    def campaign(self, leader: EtcdLeader, lease_id: int) -> pb.TxnRequest:
        """Creates the leader key for `leader`, unless the key already exists. Decode the response with `term_won`."""
        return pb.TxnRequest(
            compare=[self.is_leaderless()],
            success=[_put(self._leader, _encode(leader), lease_id)],
            failure=[_get(self._leader)],
        )

    def term_won(self, response: pb.TxnResponse, lease_id: int) -> int | None:
        """Decodes the response to `campaign`. Returns the new term, or None if another node is the leader.

        If the request was retried and an earlier try won the election, this method returns that term.
        """
        if response.succeeded:
            return response.header.revision
        found = response.responses[0].response_range.kvs
        return found[0].create_revision if found and found[0].lease == lease_id else None

    def change_lease(self, term: int, leader: EtcdLeader, lease_id: int) -> pb.TxnRequest:
        """Attaches the leader key to another lease. The key keeps its create revision, so the term continues."""
        return pb.TxnRequest(compare=[self._leads(term)], success=[_put(self._leader, _encode(leader), lease_id)])

    def depose(self, term: int) -> pb.TxnRequest:
        """Deletes the leader key if it still belongs to `term`."""
        return pb.TxnRequest(compare=[self._leads(term)], success=[_delete(self._leader, b"")])

    def append(self, term: int, index: int, commands: tuple[bytes, ...]) -> pb.TxnRequest:
        """Appends the commands if `term` is current and the log ends just before `index`.

        Otherwise, the transaction performs the same reads as `look`.
        """
        head = index - 1
        is_end = _is_absent(self._head) if head == 0 else _has_value(self._head, str(head).encode())
        last = str(index + len(commands) - 1).encode()
        return pb.TxnRequest(
            compare=[self._leads(term), is_end],
            success=[_put(self._log_key(index), _encode(CommandBatch(term, commands))), _put(self._head, last)],
            failure=self.look(head).success,
        )

    def confirm(self, term: int) -> pb.TxnRequest:
        """Reads the last log index if `term` is still current. Decode the response with `confirmed`."""
        return pb.TxnRequest(compare=[self._leads(term)], success=[_get(self._head)])

    def read_index(self) -> pb.TxnRequest:
        """Reads the last log index, whichever node leads. Decode the response with `confirmed`."""
        return pb.TxnRequest(success=[_get(self._head)])

    def confirmed(self, response: pb.TxnResponse) -> int | None:
        """Returns the index of the last command, or None if the term is over."""
        if not response.succeeded:
            return None
        found = response.responses[0].response_range.kvs
        return int(found[0].value) if found else 0

    def probe_space(self) -> pb.TxnRequest:
        """Writes nothing, because no term is negative. A full etcd refuses it all the same, since it contains a put."""
        return pb.TxnRequest(compare=[self._leads(-1)], success=[_put(self._head, b"")])

    def write_chunk(self, term: int, index: int, number: int, chunk: bytes) -> pb.TxnRequest:
        return pb.TxnRequest(compare=[self._leads(term)], success=[_put(self._chunk_key(index, number), chunk)])

    def adopt_snapshot(self, term: int, pointer: SnapshotPointer, keep_after: int) -> pb.TxnRequest:
        """Publishes the chunks already written as the latest snapshot.

        Also deletes the chunks of older snapshots, and the log entries up to index `keep_after`.
        """
        return pb.TxnRequest(
            compare=[self._leads(term)],
            success=[
                _put(self._snapshot, _encode(pointer)),
                _delete(self._log, self._log_key(keep_after + 1)),
                _delete(self._chunks, self._chunk_key(pointer.last_included_index, 0)),
            ],
        )

    def read_chunk(self, pointer: SnapshotPointer, number: int) -> pb.TxnRequest:
        """Reads one chunk of a snapshot. `chunk` decodes the response."""
        return pb.TxnRequest(success=[_get(self._chunk_key(pointer.last_included_index, number))])

    def chunk(self, response: pb.TxnResponse) -> bytes | None:
        """Returns the chunk's data, or None if a newer snapshot has replaced the snapshot that is being read."""
        found = response.responses[0].response_range.kvs
        return found[0].value if found else None

    def is_leaderless(self) -> pb.Compare:
        return _is_absent(self._leader)

    def _prefix_in(self, version: int) -> bytes:
        return f"/bookstore/v{version}/{self._name}/".encode()

    def _leads(self, term: int) -> pb.Compare:
        return pb.Compare(target=pb.Compare.CREATE, key=self._leader, create_revision=term)

    def _log_key(self, index: int) -> bytes:
        # Numbers in keys are zero-padded, because etcd sorts keys bytewise.
        return self._log + b"%016x" % index

    def _index_of(self, log_key: bytes) -> int:
        return int(log_key.removeprefix(self._log), 16)

    def _chunk_key(self, index: int, number: int) -> bytes:
        return self._chunks + b"%016x/%08x" % (index, number)


def delete_unless_led(layouts: Sequence[Layout]) -> pb.TxnRequest:
    """Deletes all keys of the clusters, unless one of them has a leader."""
    return pb.TxnRequest(
        compare=[layout.is_leaderless() for layout in layouts],
        success=[_delete(layout.prefix, _end_of(layout.prefix)) for layout in layouts],
    )


def _get(key: bytes, range_end: bytes = b"", limit: int = 0) -> pb.RequestOp:
    return pb.RequestOp(request_range=pb.RangeRequest(key=key, range_end=range_end, limit=limit))


def _end_of(prefix: bytes) -> bytes:
    """Returns the exclusive end of the range of keys that begin with `prefix`. In ASCII, "0" follows "/"."""
    return prefix.removesuffix(b"/") + b"0"


def _put(key: bytes, value: bytes, lease_id: int = 0) -> pb.RequestOp:
    return pb.RequestOp(request_put=pb.PutRequest(key=key, value=value, lease=lease_id))


def _delete(key: bytes, range_end: bytes) -> pb.RequestOp:
    return pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=key, range_end=range_end))


def _is_absent(key: bytes) -> pb.Compare:
    return pb.Compare(target=pb.Compare.VERSION, key=key, version=0)


def _has_value(key: bytes, value: bytes) -> pb.Compare:
    return pb.Compare(target=pb.Compare.VALUE, key=key, value=value)
