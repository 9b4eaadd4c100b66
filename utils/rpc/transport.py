"""Opens the gRPC channels and ports of every process, with their credentials and options."""

import asyncio
import contextlib
import os
import socket
import time
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import Future, InvalidStateError
from pathlib import Path

import grpc

from utils.identity.certificate import Certificate
from utils.identity.config import TlsConfig
from utils.identity.files import TlsFiles, TlsMaterial
from utils.identity.spiffe import Identity
from utils.observe import metrics

MESSAGE_BYTES_MAX = 16 * 1024 * 1024
# A TLS handshake costs far more CPU time than a call. With a short timeout, an overloaded machine would keep repeating
# handshakes, and so stay overloaded. Calls stop waiting earlier (CONNECT_WAIT_S in stream.py).
CONNECT_TIMEOUT_S = 5.0
# After the switch of a DeferredTls, calls wait for this long for a server that is not listening with TLS yet.
SWITCH_S = 3.0
# Every process of a demonstration polls for as long as it runs, so a shorter interval shows in the idle CPU time.
_SWITCH_POLL_S = 1.0
# Despite its name, this option is the connect timeout.
_CONNECT_TIMEOUT_MS = "grpc.min_reconnect_backoff_ms"
# After a failed call, gRPC keeps dialling the same address, which another node may have taken. Closing the channel does
# not stop that while an exception still refers to one of its calls. This timeout does. An open stream is never idle.
_IDLE_TIMEOUT_MS = "grpc.client_idle_timeout_ms"

_LIMITS = [
    ("grpc.max_receive_message_length", MESSAGE_BYTES_MAX),
    ("grpc.max_send_message_length", MESSAGE_BYTES_MAX),
    # Use a fixed flow control window. To size the window itself, gRPC pings every connection that carries data, and
    # each ping wakes several threads on both sides.
    ("grpc.http2.bdp_probe", 0),
    ("grpc.http2.lookahead_bytes", 4 * 1024 * 1024),
]
SERVER_OPTIONS = [
    *_LIMITS,
    # Binding to a port in use must fail, instead of sharing the port.
    ("grpc.so_reuseport", 0),
    # Ping idle clients. Otherwise the streams of a client that died silently would stay open for hours.
    ("grpc.keepalive_time_ms", 30_000),
    ("grpc.keepalive_timeout_ms", 20_000),
    ("grpc.http2.ping_timeout_ms", 20_000),
    ("grpc.keepalive_permit_without_calls", 1),
]
CHANNEL_OPTIONS = [
    *_LIMITS,
    # Reconnect quickly when a peer recovers, possibly at a new address.
    ("grpc.initial_reconnect_backoff_ms", 50),
    ("grpc.max_reconnect_backoff_ms", 500),
    # If the peer drops packets, Linux gives up earlier, after the keepalive timeout below.
    (_CONNECT_TIMEOUT_MS, int(CONNECT_TIMEOUT_S * 1_000)),
    # With keepalive on, gRPC sets TCP_USER_TIMEOUT to the keepalive timeout, so Linux closes a connection whose data is
    # not acknowledged. Raft's one-way streams need that: a peer that returned at a new address is heard on its own
    # stream, while ours still leads to the old address. Servers accept at most one idle ping in 5 minutes.
    ("grpc.keepalive_time_ms", 600_000),
    ("grpc.keepalive_timeout_ms", 2_000),
    ("grpc.dns_min_time_between_resolutions_ms", 500),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.enable_retries", 0),
]
# Internal calls ignore the environment's HTTP proxy. Only calls to an external etcd may use the proxy.
PROXY_OPTIONS = [("grpc.enable_http_proxy", 0)]
_EXPECTED_NAME = "grpc.ssl_target_name_override"


class Credentials:
    """The credentials of this process. This base class provides neither TLS nor authentication."""

    identity: Identity | None = None
    # These channel options apply in addition to CHANNEL_OPTIONS.
    options: Sequence[tuple[str, str]] = ()

    @property
    def version(self) -> object:
        """A value that changes when the credentials are renewed, which tells existing channels to reconnect."""
        return None

    @property
    def certificate(self) -> Certificate | None:
        return None

    @property
    def switch_remaining_s(self) -> float:
        """For how much longer an unreachable peer may only be switching to TLS."""
        return 0.0

    def channel(self) -> grpc.ChannelCredentials | None:
        return None

    def server(self) -> grpc.ServerCredentials | None:
        return None

    def expiry_error(self) -> str | None:
        """Returns the reason why peers would reject these credentials, or None if they are valid."""
        return None


class MutualTls(Credentials):
    """Client and server both present a certificate. gRPC supports TLS 1.2 and 1.3."""

    def __init__(self, files: TlsFiles, *, host: str = "") -> None:
        """`host` is the name to expect in the server's certificate, if it differs from the host in the address."""
        self._files = files
        if host:
            self.options = [(_EXPECTED_NAME, host)]
        self.identity = files.current().certificate.identity

    @property
    def version(self) -> object:
        return self._files.current()

    @property
    def certificate(self) -> Certificate:
        return self._files.current().certificate

    def channel(self) -> grpc.ChannelCredentials:
        now = self._files.current()
        return grpc.ssl_channel_credentials(now.trusted_pem, now.key_pem, now.certificate_pem)

    def server(self) -> grpc.ServerCredentials:
        """gRPC asks for a renewed certificate before each handshake."""
        served = self._files.current()

        def if_renewed() -> grpc.ServerCertificateConfiguration | None:
            # A new configuration frees the old one, which a concurrent handshake may be using (grpc/grpc#36693).
            nonlocal served
            previous, served = served, self._files.current()
            return None if served == previous else _server_configuration(served)

        initial = _server_configuration(served)
        # gRPC documents None as "unchanged", but its type stubs do not allow it.
        return grpc.dynamic_ssl_server_credentials(initial, if_renewed, require_client_authentication=True)  # type: ignore[arg-type]

    def expiry_error(self) -> str | None:
        return self._files.expiry_error()


class DeferredTls(Credentials):
    """Clear text until the file `switch` exists, and from then on mutual TLS with the files in `directory`.

    All processes of a shop watch the same file, so they switch together, and none restarts. Channels reconnect as they
    do after a renewal, and an RpcServer binds its port again.

    | during the switch | result |
    |---|---|
    | A call is in flight. | It completes on its old connection. |
    | A server has not switched yet. | Calls wait for it, for up to SWITCH_S. After that, it counts as down. |
    | A process is down or paused. | It switches when it runs again. |
    | The file is deleted afterwards. | A running process keeps TLS. |
    """

    def __init__(self, directory: Path, switch: Path) -> None:
        """The TLS files must exist before `switch` does. Raises ConfigError if they are needed and invalid."""
        self._directory = directory
        self._switch = str(switch)
        self._tls: Credentials | None = None
        self._switched: Future[None] = Future()
        # A waiter that is cancelled must not cancel this future too.
        self._switched.set_running_or_notify_cancel()
        self._current()

    async def until_switched(self) -> None:
        """Returns as soon as a call or `look_for_switch` has noticed the file, in any thread, or else after a poll."""
        noticed = asyncio.wrap_future(self._switched)
        try:
            while not self.has_switched:
                await asyncio.wait([noticed], timeout=_SWITCH_POLL_S)
        finally:
            noticed.cancel()

    def look_for_switch(self) -> None:
        self._current()

    @property
    def has_switched(self) -> bool:
        return self._current() is not CLEAR_TEXT

    @property
    def version(self) -> object:
        return self._current().version

    @property
    def certificate(self) -> Certificate | None:
        return self._current().certificate

    @property
    def switch_remaining_s(self) -> float:
        try:
            age_s = time.time() - Path(self._switch).stat().st_mtime
        except OSError:
            return 0.0
        # The age is negative after the clock has been set back.
        return max(0.0, SWITCH_S - abs(age_s))

    def channel(self) -> grpc.ChannelCredentials | None:
        return self._current().channel()

    def server(self) -> grpc.ServerCredentials | None:
        return self._current().server()

    def expiry_error(self) -> str | None:
        return self._tls.expiry_error() if self._tls else None

    def _current(self) -> Credentials:
        # This runs before every RPC, and os.access is the cheapest test for a missing file.
        if self._tls is None and os.access(self._switch, os.F_OK):
            tls = _mutual_tls(self._directory)
            self.identity = tls.identity
            self._tls = tls
            # Two threads may notice the file concurrently.
            with contextlib.suppress(InvalidStateError):
                self._switched.set_result(None)
        return self._tls or CLEAR_TEXT


def _server_configuration(files: TlsMaterial) -> grpc.ServerCertificateConfiguration:
    return grpc.ssl_server_certificate_configuration([(files.key_pem, files.certificate_pem)], files.trusted_pem)


CLEAR_TEXT = Credentials()
_own = CLEAR_TEXT
_by_address: dict[str, Credentials] = {}


def use_credentials(credentials: Credentials) -> None:
    """Sets the default credentials of the channels and servers that this process opens from now on."""
    global _own  # noqa: PLW0603 a process has one identity
    _own = credentials


def own_credentials() -> Credentials:
    return _own


@contextlib.contextmanager
def calling_with(credentials: Credentials, addresses: Iterable[str]) -> Iterator[None]:
    """Gives a process without credentials of its own a default for these addresses. A test may call several shops."""
    added = dict.fromkeys(addresses, credentials)
    _by_address.update(added)
    try:
        yield
    finally:
        for address in added:
            _by_address.pop(address, None)


def credentials_for(address: str) -> Credentials:
    """Returns the default credentials of a channel to `address`."""
    return _by_address.get(address, _own) if _own is CLEAR_TEXT else _own


def credentials_from(config: TlsConfig) -> Credentials:
    """Returns the credentials that `config` selects. Raises ConfigError if the TLS setup is invalid."""
    if config.mutual_tls == "off" or not config.tls_dir:
        return CLEAR_TEXT
    if config.tls_switch:
        return DeferredTls(Path(config.tls_dir), Path(config.tls_switch))
    return _mutual_tls(Path(config.tls_dir))


def _mutual_tls(directory: Path) -> MutualTls:
    files = TlsFiles(directory)

    def expires_at() -> float:
        return files.current().certificate.not_after.timestamp()

    metrics.watch("bookstore.certificate.end", expires_at)
    return MutualTls(files)


def open_channel(address: str, credentials: Credentials | None = None, *, growth_s: float = 0.0) -> grpc.aio.Channel:
    """Returns a gRPC channel to host:port, which connects when it is first used.

    With an address of the form name@ip:port, the channel connects to the IP address and TLS verifies the name. That
    address may become stale, so such a channel disconnects while it has no calls.
    A handshake may take `growth_s` longer than CONNECT_TIMEOUT_S.
    """
    name, _, address = address.rpartition("@")
    credentials = credentials or credentials_for(address)
    timeout_ms = int((CONNECT_TIMEOUT_S + growth_s) * 1_000)
    with_timeout = dict(CHANNEL_OPTIONS) | {_CONNECT_TIMEOUT_MS: timeout_ms}
    options = [*with_timeout.items(), *PROXY_OPTIONS, *credentials.options]
    if name:
        options.append((_IDLE_TIMEOUT_MS, timeout_ms))
    tls = credentials.channel()
    if tls is None:
        if name:
            options.append(("grpc.default_authority", f"{name}:{address.rpartition(':')[2]}"))
        return grpc.aio.insecure_channel(address, options=options)
    if name and _EXPECTED_NAME not in dict(credentials.options):
        options.append((_EXPECTED_NAME, name))
    return grpc.aio.secure_channel(address, tls, options=options)


def bind(server: grpc.aio.Server, address: str, credentials: Credentials | None = None) -> int:
    """Binds the server to host:port and returns the port. Port 0 picks a free one. A used port raises RuntimeError."""
    host, _, port = address.rpartition(":")
    if ":" in host and not host.startswith("["):
        address = f"[{host}]:{port}"
    tls = (credentials or _own).server()
    if tls is None:
        return server.add_insecure_port(address)
    return server.add_secure_port(address, tls)


def listen(host: str, port: int) -> socket.socket:
    """Returns a listening socket for a non-gRPC server. As in gRPC, "::" includes IPv4 and port 0 picks a free port.

    Raises OSError if the port is in use.
    """
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    return socket.create_server(
        (host, port), family=family, dualstack_ipv6=host == "::" and socket.has_dualstack_ipv6()
    )
