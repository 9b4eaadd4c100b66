"""What the stores know of one another's losses, and the owner's way to accept one (docs/operate/runbook.md)."""

import shlex
from collections.abc import Callable, Sequence
from typing import Any, Final

import msgspec

from bookstore.shop.connection import Shop
from bookstore.shop.errors import RefusedError, ShopError
from utils.domain.order_number import order_number
from utils.identity.permissions import ORDER_QUEUE
from utils.pb import witness_pb2 as pb
from utils.rpc.errors import ServiceError
from utils.witnesses import ABSTAINS, KEY, POSTGRES, VERDICT_TIMEOUT_S, names

# The queue may have to read every order from PostgreSQL.
_ACCEPT_TIMEOUT_S: Final = 3_600.0


def _plain(*arguments: str) -> str:
    return shlex.join(("bookstore", *arguments))


class Finding(msgspec.Struct, frozen=True):
    # order_queue, db_node, order_executor, postgres or order_id_key.
    store: str
    cause: str
    # The arguments of the `bookstore` command that accepts every loss of the report. Empty if that is not possible.
    remedy: tuple[str, ...]

    def text(self, command: Callable[..., str] = _plain) -> str:
        """Returns the cause and the remedies. `command` formats the arguments of a `bookstore` command."""
        if self.store == POSTGRES:
            repair = "Start the shop with its own PostgreSQL, or with an empty one."
        elif self.store == KEY:
            repair = "Put the old key back and restart the shop: every backup has it (docs/operate/runbook.md)."
        else:
            repair = "If its data is on another disk, put it back and restart. Otherwise you can restore a backup."
        accept = f" To continue without it, run `{command(*self.remedy)}`." if self.remedy else ""
        return f"{self.cause} The shop takes no orders. {repair}{accept}"


class Report(msgspec.Struct, frozen=True):
    findings: tuple[Finding, ...] = ()
    # The stores that could not be compared. If order_queue is among them, its own loss cannot be found.
    unreachable: tuple[str, ...] = ()
    # The number of the newest order that a store other than the queue knows, or "".
    last_order: str = ""
    # Why a shop without findings does not start, in a full sentence, or "".
    waiting: str = ""


async def ask(stub: Any) -> Report:
    """Like `examine`, for an event loop. `stub` is a CrossCheckServiceStub on a ClusterChannel to the queue."""
    request = pb.CrossCheckRequest(fresh=True, without_leader=True)
    try:
        verdict = await stub.CrossCheck(request, timeout=VERDICT_TIMEOUT_S)
    except ABSTAINS:
        return Report()
    except ServiceError:
        return Report(unreachable=(ORDER_QUEUE,))
    stores = [finding.store for finding in verdict.findings]
    remedy = () if POSTGRES in stores else ("audit", "--accept-loss", *stores)
    is_waiting = not (verdict.is_open or stores or ORDER_QUEUE in verdict.unreachable)
    return Report(
        tuple(Finding(finding.store, finding.cause, remedy) for finding in verdict.findings),
        tuple(verdict.unreachable),
        order_number(verdict.last_position) if verdict.last_position else "",
        f"The shop takes no orders until it has compared its data with {names(verdict.unreachable)}." * is_waiting,
    )


def examine(shop: Shop) -> Report:
    """Compares the stores now. Needs a Shop with the queue, which need not have a leader."""
    return shop.run(ask, shop.cross_check)


def accept_loss(shop: Shop, stores: Sequence[str]) -> list[str]:
    """Continues without what `stores` have lost. Returns what is known to be missing, in full sentences.

    A store needs no finding: after `cluster recover`, the queue may have lost orders that no witness has seen. Raises
    RefusedError if another store has a finding, or if a witness is unreachable. It is safe to repeat the call.
    """
    request = pb.AcceptStoreLossRequest(stores=stores)
    # The long timeout is for the work, not for a queue without a leader.
    if ORDER_QUEUE in examine(shop).unreachable:
        raise RefusedError("the order queue has no leader: `bookstore status` says why")
    try:
        return list(shop.run(shop.cross_check.AcceptStoreLoss, request, timeout=_ACCEPT_TIMEOUT_S).missing)
    except ShopError as error:
        if error.code in ("unimplemented", "permission_denied"):
            raise RefusedError("the order queue has no witnesses, or this command may not ask them") from error
        raise
