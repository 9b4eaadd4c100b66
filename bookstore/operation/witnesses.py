"""What the stores know of one another's losses, and the owner's way to accept one (docs/operate/runbook.md)."""

from collections.abc import Sequence
from typing import Final

from bookstore.connection import ClusterConnection
from bookstore.errors import MUST_CATCH_UP, RefusedError, ShopError
from bookstore.operation.clusters import FormatCommand
from utils.cluster.witnesses import ABSTAINS, KEY, POSTGRES, VERDICT_TIMEOUT_S, names
from utils.identity.permissions import ORDER_QUEUE
from utils.pb import witness_pb2 as pb
from utils.pb.witness_pb2_grpc import CrossCheckServiceStub
from utils.rpc.errors import ServiceError

# The queue may have to read every order from PostgreSQL.
ACCEPT_TIMEOUT_S: Final = 3_600.0
_REPAIRS: Final = {
    POSTGRES: "Start the shop with its own PostgreSQL, or with an empty one.",
    KEY: "Put the old key back and restart the shop: every backup has it (docs/operate/runbook.md).",
}
_REPAIR_OF_A_CLUSTER: Final = (
    "If its data is on another disk, put it back and restart. Otherwise you can restore a backup."
)


def losses(verdict: pb.Verdict, command: FormatCommand) -> list[str]:
    """Returns the cause and the remedies of each finding. One command accepts them all, if that is possible."""
    stores = [finding.store for finding in verdict.findings]
    accept = (
        "" if POSTGRES in stores else f" To continue without it, run `{command('audit', '--accept-loss', *stores)}`."
    )
    return [
        f"{finding.cause} The shop takes no orders. {_REPAIRS.get(finding.store, _REPAIR_OF_A_CLUSTER)}{accept}"
        for finding in verdict.findings
    ]


def why_waiting(verdict: pb.Verdict) -> str:
    """Says why a shop without findings does not start, or returns ""."""
    if verdict.is_open or verdict.findings or ORDER_QUEUE in verdict.unreachable:
        return ""
    return f"The shop takes no orders until it has compared its data with {names(verdict.unreachable)}."


async def ask(stub: CrossCheckServiceStub) -> pb.Verdict:
    """Compares the stores now. `stub` calls the queue, which need not have a leader.

    If the queue is among the unreachable stores, its own loss cannot be found.
    """
    request = pb.CrossCheckRequest(fresh=True, without_leader=True)
    try:
        verdict: pb.Verdict = await stub.CrossCheck(request, timeout=VERDICT_TIMEOUT_S)
    except ABSTAINS:
        return pb.Verdict(is_open=True)
    except ServiceError:
        return pb.Verdict(unreachable=[ORDER_QUEUE])
    return verdict


def accept_loss(shop: ClusterConnection, stores: Sequence[str]) -> pb.AcceptStoreLossResponse:
    """Continues without what `stores` have lost. Returns what is known to be missing, in full sentences.

    `missing` is empty if there was nothing to accept. The database and the executors need no finding, because after
    `cluster recover`, they may have lost changes that no witness has seen. Raises RefusedError if another store has a
    finding, or if a witness is unreachable. It is safe to repeat the call.
    """
    request = pb.AcceptStoreLossRequest(stores=stores)
    # The long timeout is for the work, not for a queue without a leader.
    if ORDER_QUEUE in shop.run(ask, shop.cross_check).unreachable:
        raise RefusedError("the order queue has no leader: `bookstore status` says why")
    try:
        return shop.run(shop.cross_check.AcceptStoreLoss, request, timeout=ACCEPT_TIMEOUT_S)
    except ShopError as error:
        if error.code in ("unimplemented", "permission_denied"):
            raise RefusedError("the order queue has no witnesses, or this command may not ask them") from error
        raise


def next_steps(accepted: pb.AcceptStoreLossResponse, command: FormatCommand) -> str:
    if accepted.must_catch_up:
        reopen = command("settings", "reopen")
        return f"{MUST_CATCH_UP} `{reopen}` lists the steps. Afterwards, run the audit, and make a backup."
    return "The shop takes orders again. Run the audit, and then make a backup."
