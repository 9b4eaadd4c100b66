"""The exceptions of RPCs, one per kind of failure.

Servicers raise these exceptions. `utils.rpc` sends each exception as a google.rpc.Status with an ErrorInfo (AIP-193),
so the caller catches the same exception that the callee raised.
"""

from typing import ClassVar

from google.protobuf import any_pb2
from google.rpc import code_pb2, error_details_pb2, status_pb2

DOMAIN = "bookstore"
# A stopping server refuses new calls with Unavailable and exactly this message.
STOPPING = "the service is stopping"
_MESSAGE_LENGTH_MAX = 1_000
# OpenTelemetry's conventions for gRPC count only these statuses as errors of a server span.
_SERVER_FAULTS = (
    code_pb2.UNKNOWN, code_pb2.DEADLINE_EXCEEDED, code_pb2.UNIMPLEMENTED, code_pb2.INTERNAL, code_pb2.UNAVAILABLE,
    code_pb2.DATA_LOSS,
)  # fmt: skip


class ServiceError(Exception):
    """Base class of RPC failures.

    `message` is human-readable and `metadata` is machine-readable. Never put card data in either.

    `outcome_unknown` is False only if no delivery of the request can have taken effect, now or later. The channel sets
    it even on a refusal, if it has sent the request before and got no response.
    """

    grpc_code: ClassVar[int] = code_pb2.INTERNAL
    outcome_unknown = False
    # True if the callee may just not be up (utils/observe/startup.py).
    is_outage: ClassVar[bool] = False
    # True if the caller has stopped waiting. Unlike a refused connection, that does not show that the callee is down.
    timed_out = False

    def __init__(self, message: str, **metadata: str) -> None:
        super().__init__(message)
        self.message = message
        self.metadata = metadata

    @property
    def code(self) -> str:
        """The name of the gRPC status, for example "invalid_argument"."""
        return str(code_pb2.Code.Name(self.grpc_code)).lower()

    @property
    def is_server_fault(self) -> bool:
        """Whether the callee failed, as opposed to refusing the request or redirecting it to the leader."""
        return self.grpc_code in _SERVER_FAULTS and not isinstance(self, NotLeader)


class InvalidArgument(ServiceError):
    grpc_code = code_pb2.INVALID_ARGUMENT


class Unauthenticated(ServiceError):
    grpc_code = code_pb2.UNAUTHENTICATED


class PermissionDenied(ServiceError):
    grpc_code = code_pb2.PERMISSION_DENIED


class NotFound(ServiceError):
    grpc_code = code_pb2.NOT_FOUND


class AlreadyExists(ServiceError):
    grpc_code = code_pb2.ALREADY_EXISTS


class FailedPrecondition(ServiceError):
    """The order or node is in a state that does not allow the call. A retry fails again."""

    grpc_code = code_pb2.FAILED_PRECONDITION


class ResourceExhausted(ServiceError):
    """A limit has been reached. A later retry may succeed."""

    grpc_code = code_pb2.RESOURCE_EXHAUSTED


class Unavailable(ServiceError):
    """The callee is unreachable or temporarily unavailable. See `outcome_unknown`."""

    grpc_code = code_pb2.UNAVAILABLE
    is_outage = True
    outcome_unknown = True


class Unreachable(Unavailable):
    """The callee refused the connection, fell silent or is stopping. Another replica may serve the call.

    Only the caller's own channel raises this error. If a servicer lets it escape, its caller gets a plain Unavailable.
    """


class NotLeader(Unavailable):
    """The callee is not its cluster's leader. The call had no effect."""

    outcome_unknown = False

    @property
    def leader_address(self) -> str:
        """The leader's address as host:port, or empty if the callee does not know the leader."""
        return self.metadata.get("leader_address", "")


class DeadlineExceeded(ServiceError):
    grpc_code = code_pb2.DEADLINE_EXCEEDED
    is_outage = True
    timed_out = True
    outcome_unknown = True


class Unimplemented(ServiceError):
    grpc_code = code_pb2.UNIMPLEMENTED


class Internal(ServiceError):
    """The callee failed with an unexpected exception. The callee's log has the details."""

    outcome_unknown = True

    @property
    def is_reported(self) -> bool:
        """Whether the process with the bug has reported it, so that its callers need not (utils/observe/bugs.py)."""
        return self.metadata.get("reported") == "true"


# These errors are about the callee as a whole, so any other request would have failed too.
PEER_ERRORS = (Unavailable, DeadlineExceeded, ResourceExhausted)

_NOT_LEADER = "NOT_LEADER"
_BY_CODE = {error.grpc_code: error for error in ServiceError.__subclasses__()}


def to_status(error: ServiceError) -> status_pb2.Status:
    reason = _NOT_LEADER if isinstance(error, NotLeader) else error.code.upper()
    detail = any_pb2.Any()
    detail.Pack(error_details_pb2.ErrorInfo(reason=reason, domain=DOMAIN, metadata=error.metadata))
    return status_pb2.Status(code=error.grpc_code, message=error.message[:_MESSAGE_LENGTH_MAX], details=[detail])


def from_status(status: status_pb2.Status) -> ServiceError:
    """Returns the error that the callee raised. An unknown code becomes Internal."""
    metadata: dict[str, str] = {}
    reason = ""
    for detail in status.details:
        info = error_details_pb2.ErrorInfo()
        if detail.Unpack(info):
            metadata, reason = dict(info.metadata), info.reason
    kind = NotLeader if reason == _NOT_LEADER else _BY_CODE.get(status.code, Internal)
    error = kind(status.message)
    error.metadata = metadata
    return error
