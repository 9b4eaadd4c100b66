"""Asks the shop's services why Stripe, email or generative AI fails. Each text has the cause and the remedy.

The functions are coroutines, so that `up` can call them on its own event loop.
"""

from collections.abc import Sequence
from typing import Final

from utils.cluster.node_status import ask_each
from utils.domain.order import PaymentMethod
from utils.pb.billing_pb2 import CheckProviderRequest
from utils.pb.billing_pb2_grpc import ProviderServiceStub
from utils.pb.outbox_pb2 import GetMailStatusRequest
from utils.pb.outbox_pb2_grpc import OutboxServiceStub
from utils.rpc.errors import DeadlineExceeded, ServiceError, Unreachable
from utils.rpc.transport import Credentials
from utils.wire.convert import payment_method_to_proto

# The first request to Stripe ends within 5 s. A check of the mail server may outlast the wait, which is no problem.
_MAIL_WAIT_MS: Final = 5_500
_TIMEOUT_S: Final = 6.5


def card_request(currency: str, *, fresh: bool = False, with_page: bool = False) -> CheckProviderRequest:
    method = payment_method_to_proto(PaymentMethod.STRIPE)
    return CheckProviderRequest(method=method, currency=currency, fresh=fresh, with_page=with_page)


async def card_problems(
    payment_nodes: Sequence[str], request: CheckProviderRequest, credentials: Credentials | None = None
) -> list[str]:
    """Asks every node, because each has its own key and connection. A node that is down is left to `health`."""
    found = []
    for response in await ask_each(
        payment_nodes, lambda node: ProviderServiceStub(node).CheckProvider(request, timeout=_TIMEOUT_S), credentials
    ):
        if isinstance(response, DeadlineExceeded):
            found.append("Stripe or the payment service is responding too slowly, so card orders may fail.")
        elif isinstance(response, ServiceError) and not isinstance(response, Unreachable):
            found.append(f"Card payments are unavailable. {response.message}")
    return list(dict.fromkeys(found))


async def mail_problems(outbox: OutboxServiceStub, *, is_live: bool) -> list[str]:
    """Raises ServiceError if the queue is unavailable."""
    # The orchestrator of a demonstration shop without a mail server never reports.
    request = GetMailStatusRequest(wait_ms=_MAIL_WAIT_MS if is_live else 0)
    status = await outbox.GetMailStatus(request, timeout=_TIMEOUT_S)
    if is_live and not status.is_known and not status.problem:
        return ["The orchestrator, which takes orders and sends email, has not reported. Check that it is running."]
    return [status.problem] if status.problem else []
