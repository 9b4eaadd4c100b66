"""Loads what happened before a page was opened, and so is in no recording: orders in doubt, and the logs' entries.

The calls are those of `bookstore orders in-doubt` and `bookstore cluster log`. A process that is down or paused is
asked again until it responds.
"""

import asyncio
import contextlib
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

import msgspec

from lab.board import Board
from lab.timeline import LAB, Timeline
from utils.clocks.history import DATABASE
from utils.domain.order import PaymentMethod
from utils.domain.order_number import order_number
from utils.observe import recording
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.pb.in_doubt_pb2 import AttemptInDoubt
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError, Unimplemented
from utils.runtime.retries import Backoff, retry
from utils.runtime.tasks import background
from utils.two_phase_commit.io.in_doubt import list_in_doubt

# The page keeps the contents of this many entries for each node.
ENTRIES: Final = 200
POLL_INTERVAL_S: Final = 0.5
_TIMEOUT_S: Final = 3.0
_BACKOFF: Final = Backoff(longest_s=1.0)


async def load_for_each_page(board: Board, nodes: Mapping[str, str], participants: Mapping[str, Sequence[str]]) -> None:
    """Runs until it is cancelled. `nodes` has each cluster node's address, and `participants` those of each one."""
    # Whatever the calls miss must be recorded, and the processes take this long to notice that they should record.
    await asyncio.sleep(2 * recording.RECHECK_S)
    while True:
        board.pages.arrived.clear()
        loads = [load_entries(board.timeline, name, address) for name, address in nodes.items()]
        loads += [load_in_doubt(board.timeline, name, addresses) for name, addresses in participants.items()]
        async with background(*loads):
            await board.pages.arrived.wait()


async def load_entries(timeline: Timeline, node: str, address: str) -> None:
    """Adds the summaries of the node's latest entries to the timeline. With Bully or etcd, it has none."""
    request = raft_pb2.ReadLogRequest(entries_max=ENTRIES, summarise=True)
    async with contextlib.aclosing(Channel(address)) as channel:
        stub = raft_pb2_grpc.RaftAdminServiceStub(channel)

        async def load() -> None:
            with contextlib.suppress(Unimplemented):
                page = await stub.ReadLog(request, timeout=_TIMEOUT_S)
                contents = [(it.index, it.term, text) for it, text in zip(page.entries, page.summaries, strict=True)]
                timeline.note(node, "entries loaded", contents=contents)

        await retry(load, on=ServiceError, backoff=_BACKOFF)


async def load_in_doubt(timeline: Timeline, participant: str, addresses: Sequence[str]) -> None:
    """Adds the participant's orders in doubt to the timeline, and then each change until none of them is left.

    The recorded messages normally show how they end, but a decision may have arrived just before the first list.
    """

    async def ask() -> list[recording.Fields]:
        listing = partial(list_in_doubt, addresses, timeout_s=_TIMEOUT_S)
        return [_fields(participant, each) for each in await retry(listing, on=ServiceError, backoff=_BACKOFF)]

    orders = await ask()
    timeline.note(LAB, "in doubt loaded", participant=participant, orders=orders)
    while orders:
        await asyncio.sleep(POLL_INTERVAL_S)
        remaining = [order for order in await ask() if order in orders]
        if len(remaining) < len(orders):
            timeline.note(LAB, "in doubt loaded", participant=participant, orders=remaining)
        orders = remaining


def _fields(participant: str, message: AttemptInDoubt) -> recording.Fields:
    """Returns the fields of a recorded Prepare. A recording must have no titles or amounts."""
    attempt, holds = message.attempt, msgspec.json.decode(message.holds)
    fields = {"order_id": attempt.order_id, "epoch": attempt.epoch, "attempt": attempt.number}
    fields["order_number"] = order_number(message.position)
    if participant == DATABASE:
        return fields | {"books": sum(holds.values())}
    return fields | {"authorise": PaymentMethod(holds["instrument"]["method"]).is_simulated}
