"""Work that only a cluster's leader does, so that a follower needs no timer for it."""

from collections.abc import Callable, Coroutine
from typing import Any, NoReturn

from utils.raft.consensus import Consensus
from utils.runtime.tasks import background


async def whenever_leading(node: Consensus, work: Callable[[], Coroutine[Any, Any, None]]) -> NoReturn:
    """Starts `work` each time that the node becomes a ready leader, and cancels it when that ends."""
    while True:
        while not node.status.ready:
            await node.changed()
        term = node.status.term
        async with background(work()):
            while _leads_in(node, term):
                await node.changed()


def _leads_in(node: Consensus, term: int) -> bool:
    status = node.status
    return status.ready and status.term == term
