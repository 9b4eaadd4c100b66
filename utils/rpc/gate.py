"""Authenticates and authorises incoming calls."""

from datetime import UTC, datetime
from typing import Any

from utils.identity.certificate import Certificate, read_certificate
from utils.identity.permissions import may_call
from utils.identity.spiffe import Identity
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.rpc.errors import PermissionDenied, Unauthenticated

log = get_logger()


def certificate_of(context: Any) -> Certificate | None:
    """Returns the caller's certificate from a call's gRPC context, or None without TLS.

    gRPC verified the certificate's chain and validity period during the handshake. Raises Unauthenticated if the
    certificate has no identity in this trust domain.
    """
    presented = context.auth_context().get("x509_pem_cert")
    if not presented:
        return None
    try:
        return read_certificate(presented[0])
    except ValueError as error:
        raise Unauthenticated(f"the caller's certificate cannot be used: {error}") from None


def check_sender(caller: Identity | None, node_id: str) -> None:
    """Raises PermissionDenied if a message names a sender other than the authenticated caller."""
    if caller is not None and caller.node_id != node_id:
        raise PermissionDenied(f"{caller.uri} cannot speak for {node_id!r}")


def check_caller(own: Identity | None, caller: Certificate | None, method: str) -> None:
    """Raises Unauthenticated or PermissionDenied. Without TLS (`own` is None), every call is allowed.

    Expiry is checked on every call, because a connection can outlive its certificate.
    """
    if own is None:
        return
    if caller is None:
        raise Unauthenticated("calls need a certificate")
    if expired := caller.expiry_error(datetime.now(UTC)):
        raise Unauthenticated(expired)
    if not may_call(caller.identity, own, method):
        count("rpc.server.denied")
        log.warning("a call was refused", method=method, caller=caller.identity.uri)
        raise PermissionDenied(f"{caller.identity.uri} may not call {method} of {own.uri}")
