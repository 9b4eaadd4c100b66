"""Authenticates and authorises every incoming call: plain, multiplexed, streaming or relayed."""

from datetime import UTC, datetime
from typing import NoReturn

from utils.identity.certificate import Certificate, read_certificate
from utils.identity.permissions import may_call, may_relay
from utils.identity.spiffe import Identity
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.rpc.dispatch import GrpcContext
from utils.rpc.errors import PermissionDenied, ServiceError, Unauthenticated

log = get_logger()


def certificate_of(context: GrpcContext) -> Certificate | None:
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
        raise Unauthenticated(f"the caller's certificate cannot be used: {error}") from None


def check_sender(caller: Identity | None, node_id: str) -> None:
    """Raises PermissionDenied if a message names a sender other than the authenticated caller."""
    if caller is not None and caller.node_id != node_id:
        raise PermissionDenied(f"{caller.uri} cannot speak for {node_id!r}")


def check_caller(own: Identity | None, caller: Certificate | None, method: str) -> None:
    """Raises Unauthenticated or PermissionDenied. Without TLS (`own` is None), every call is allowed."""
    authorise(own, authenticate(own, caller), method)


def authenticate(own: Identity | None, caller: Certificate | None) -> Identity | None:
    """Raises Unauthenticated. Expiry is checked on every call, because a connection can outlive its certificate."""
    if own is None:
        return None
    if caller is None:
        raise Unauthenticated("calls need a certificate")
    if expired := caller.expiry_error(datetime.now(UTC)):
        raise Unauthenticated(expired)
    return caller.identity


def authorise(own: Identity | None, caller: Identity | None, method: str, relay: Identity | None = None) -> None:
    """Raises PermissionDenied. `relay` is the node that has forwarded the call, and vouches for `caller`."""
    if own is None:
        return
    if caller is None:
        refuse(PermissionDenied(f"the caller of {method} has no valid identity"), method, relay)
    if relay is None and not may_call(caller, own, method):
        refuse(PermissionDenied(f"{caller.uri} may not call {method} of {own.uri}"), method, caller)
    if relay is not None and not may_relay(relay, caller, own, method):
        refuse(PermissionDenied(f"{caller.uri} may not call {method} of {own.uri} through {relay.uri}"), method, caller)


def refuse(error: ServiceError, method: str, caller: Identity | None) -> NoReturn:
    count("rpc.server.denied")
    log.warning("a call was refused", method=method, caller=caller.uri if caller else "", why=error.message)
    raise error
