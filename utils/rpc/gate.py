"""Authenticates and authorises every incoming call: plain, multiplexed, streaming or relayed.

It also counts and logs every call that the server refuses, and every PermissionDenied that a method raises. It cannot
see what gRPC refuses by itself: a failed TLS handshake, an oversized message, or a plain call of an unknown method.
"""

import time
from datetime import UTC, datetime
from typing import Final, NoReturn

from utils.identity.certificate import Certificate, read_certificate
from utils.identity.live_marker import obeys_lab
from utils.identity.permissions import LAB, may_call, may_relay
from utils.identity.spiffe import Identity
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.rpc.dispatch import GrpcContext
from utils.rpc.errors import PermissionDenied, ServiceError, Unauthenticated, Unavailable, Unimplemented

log = get_logger()

_LOG_INTERVAL_S: Final = 60.0
# A caller chooses the method's name, so both the number of lines in an interval and their length need a limit.
_LINES_MAX: Final = 32
_TEXT_LENGTH_MAX: Final = 400
# Callers learn from these methods which engine a node uses, so Unimplemented is a normal response to them.
_ENGINE_PROBES: Final = (
    "/bookstore.v1.raft.RaftAdminService/DescribeCluster",
    "/bookstore.v1.raft.RaftService/GetRaftStatus",
)
# When each recent refusal was logged, by its status, method and caller.
_logged_at: dict[tuple[str, str, str], float] = {}


def certificate_of(context: GrpcContext, method: str = "") -> Certificate | None:
    """Returns the caller's certificate from a call's gRPC context, or None without TLS.

    gRPC verified the certificate's chain and validity period during the handshake. Raises Unauthenticated if the
    certificate has no identity in this trust domain.
    """
    presented = context.auth_context().get("x509_pem_cert")
    if not presented:
        return None
    try:
        return read_certificate(next(iter(presented)))
    except ValueError as error:
        refuse(Unauthenticated(f"the caller's certificate cannot be used: {error}"), method, None)


def check_sender(caller: Identity | None, node_id: str) -> None:
    """Raises PermissionDenied if a message names a sender other than the authenticated caller."""
    if caller is not None and caller.node_id != node_id:
        raise PermissionDenied(f"{caller.uri} cannot speak for {node_id!r}")


def check_caller(own: Identity | None, caller: Certificate | None, method: str) -> None:
    """Raises Unauthenticated or PermissionDenied. Without TLS (`own` is None), every call is allowed."""
    authorise(own, authenticate(own, caller, method), method)


def authenticate(own: Identity | None, caller: Certificate | None, method: str = "") -> Identity | None:
    """Raises Unauthenticated. Expiry is checked on every call, because a connection can outlive its certificate."""
    if own is None:
        return None
    if caller is None:
        refuse(Unauthenticated("calls need a certificate"), method, None)
    if expired := caller.expiry_error(datetime.now(UTC)):
        refuse(Unauthenticated(expired), method, caller.identity)
    return caller.identity


def authorise(own: Identity | None, caller: Identity | None, method: str, relay: Identity | None = None) -> None:
    """Raises PermissionDenied. `relay` is the node that has forwarded the call, and vouches for `caller`."""
    if own is None:
        return
    if caller is None:
        refuse(PermissionDenied(f"the caller of {method} has no valid identity"), method, relay)
    if caller.service == LAB and not obeys_lab():
        refuse(PermissionDenied(f"{own.uri} obeys no lab: the shop has none, or is live"), method, caller)
    if relay is None and not may_call(caller, own, method):
        refuse(PermissionDenied(f"{caller.uri} may not call {method} of {own.uri}"), method, caller)
    if relay is not None and not may_relay(relay, caller, own, method):
        refuse(PermissionDenied(f"{caller.uri} may not call {method} of {own.uri} through {relay.uri}"), method, caller)


def refuse(error: ServiceError, method: str, caller: Identity | None) -> NoReturn:
    record_denial(error, method, caller)
    raise error


def record_denial(error: ServiceError, method: str, caller: Identity | None) -> None:
    """A denial is a refusal for reasons of security, and has an additional counter."""
    count("rpc.server.denied")
    _record(error, method, caller)


def cannot_serve(error: ServiceError, method: str, caller: Identity | None) -> NoReturn:
    """Refuses a call that is unknown or malformed, or that finds the server overloaded or stopping."""
    _record(error, method, caller)
    raise error


def _record(error: ServiceError, method: str, caller: Identity | None) -> None:
    count(f"rpc.server.refused.{error.code}")
    if isinstance(error, Unimplemented) and method in _ENGINE_PROBES:
        return
    method = method[:_TEXT_LENGTH_MAX]
    uri = caller.uri if caller else ""
    if _may_log((error.code, method, uri)):
        # A healthy server also stops, and its callers try methods that only some releases have.
        write = log.info if isinstance(error, Unavailable | Unimplemented) else log.warning
        write("a call was refused", method=method, caller=uri, why=error.message[:_TEXT_LENGTH_MAX])


def _may_log(refusal: tuple[str, str, str]) -> bool:
    now = time.monotonic()
    for earlier, logged_at in list(_logged_at.items()):
        if now - logged_at >= _LOG_INTERVAL_S:
            _logged_at.pop(earlier, None)
    if refusal in _logged_at or len(_logged_at) >= _LINES_MAX:
        return False
    _logged_at[refusal] = now
    return True
