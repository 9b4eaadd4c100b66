"""Deduplicates writes: stores the result of each client's last request, so that a retry is not executed again.

Each client id has at most one request in flight (`DatabaseClient` uses many ids), so only the last request can be
retried.
"""

import msgspec

from db_node.values import Refusal, RefusalReason, WriteResult

# A client's result is forgotten once this many other clients have written. By then, the client has long stopped
# retrying.
CLIENTS_MAX = 10_000


class RequestId(msgspec.Struct, frozen=True):
    client_id: str
    # Each client numbers its requests, starting at 1.
    sequence: int


class LastRequest(msgspec.Struct, frozen=True):
    sequence: int
    result: WriteResult


class RememberedRequests:
    def __init__(self, clients: dict[str, LastRequest]) -> None:
        """`clients` is keyed by client id, with the least recent writer first."""
        self.clients = clients

    def recall(self, request_id: RequestId) -> WriteResult | None:
        """Returns the stored result for a retry, a Refusal for an outdated request, and None for a new one."""
        last = self.clients.get(request_id.client_id)
        if last is None or request_id.sequence > last.sequence:
            return None
        if request_id.sequence == last.sequence:
            return last.result
        return Refusal(RefusalReason.REQUEST_FORGOTTEN, "the client has already sent a newer request")

    def remember(self, request_id: RequestId, result: WriteResult) -> None:
        self.clients.pop(request_id.client_id, None)
        self.clients[request_id.client_id] = LastRequest(request_id.sequence, result)
        if len(self.clients) > CLIENTS_MAX:
            del self.clients[next(iter(self.clients))]
