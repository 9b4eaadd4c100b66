"""The witnesses' part of `cluster recover`: what they know to be missing, and the acceptance of that loss."""

import asyncio
import sys
import time
from typing import Final

from bookstore.operation import witnesses
from bookstore.operation.clusters import FormatCommand
from utils.cluster.witnesses import ABSTAINS, ACCEPTABLE, names
from utils.identity.permissions import DB_NODE, ORDER_EXECUTOR
from utils.pb.witness_pb2 import AcceptStoreLossRequest, AnnounceQueueLossRequest
from utils.pb.witness_pb2_grpc import CrossCheckServiceStub
from utils.rpc.errors import FailedPrecondition, ServiceError

_ANNOUNCE_TIMEOUT_S: Final = 15.0
_POLL_INTERVAL_S: Final = 0.2


async def announce(queue: CrossCheckServiceStub) -> None:
    """Keeps a recovered queue from taking orders before it has skipped the numbers that lost orders may have."""
    try:
        await queue.AnnounceQueueLoss(AnnounceQueueLossRequest(), timeout=_ANNOUNCE_TIMEOUT_S)
    except ABSTAINS:
        pass
    except FailedPrecondition as error:
        sys.exit(f"Nothing was changed, because {error.message}.")


async def show_unaccepted(queue: CrossCheckServiceStub, store: str, command: FormatCommand) -> bool:
    """Prints the store's loss if that stops the shop, and returns whether it does. Exits if something else stops it."""
    if store not in ACCEPTABLE:
        return False
    verdict = await witnesses.ask(queue)
    if any(finding.store == store for finding in verdict.findings):
        print(*witnesses.losses(verdict, command), f"This command can also accept the loss of {store}.", sep="\n")
        return True
    if verdict.is_open:
        return False
    unknown = f"The stores cannot be compared without {names(verdict.unreachable)}. Afterwards, run this command again."
    causes = witnesses.losses(verdict, command) or [unknown]
    sys.exit("\n".join((f"Nothing was changed, because {store} has not lost its majority.", *causes)))


def why_nothing_is_done(store: str, command: FormatCommand) -> str:
    """The database and the executors may have orders to settle even though no witness knows of their loss."""
    text = f"Nothing was changed, because {store} needs no recovery."
    if store in (DB_NODE, ORDER_EXECUTOR):
        text += f" If its last one was interrupted, finish that with `{command('audit', '--accept-loss', store)}`."
    return text


async def accept(queue: CrossCheckServiceStub, store: str, command: FormatCommand, wait_s: float) -> None:
    """Exits with the command that is left to run, if there is another problem."""
    if store not in ACCEPTABLE:
        return
    deadline = time.monotonic() + wait_s
    # Callers need a moment to find the new leader.
    while True:
        verdict = await witnesses.ask(queue)
        if store not in verdict.unreachable or time.monotonic() > deadline:
            break
        await asyncio.sleep(_POLL_INTERVAL_S)
    stores = dict.fromkeys((store, *(finding.store for finding in verdict.findings)))
    later = f"run `{command('audit', '--accept-loss', *stores)}`"
    for finding in verdict.findings:
        print(finding.cause)
    if verdict.unreachable:
        sys.exit(f"The loss is not accepted yet, because it needs {names(verdict.unreachable)}. Afterwards, {later}.")
    if len(stores) > 1:
        sys.exit(f"The loss is not accepted yet, because another store has lost data too. To accept both, {later}.")
    try:
        request = AcceptStoreLossRequest(stores=[store])
        accepted = await queue.AcceptStoreLoss(request, timeout=witnesses.ACCEPT_TIMEOUT_S)
    except ABSTAINS:
        return
    except ServiceError as error:
        sys.exit(f"The loss is not accepted yet: {error.message}. To try again, {later}.")
    # Even without a finding, recovered executors may have to reject the orders that were interrupted.
    if verdict.findings or store == ORDER_EXECUTOR:
        print(*accepted.missing, sep="\n")
    else:
        print("The other stores know of nothing that is missing.")
    print(witnesses.next_steps(accepted, command))
