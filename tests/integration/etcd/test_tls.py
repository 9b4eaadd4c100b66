"""Connections to an etcd that requires mutual TLS."""

import asyncio
import contextlib
import shutil
import ssl
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from bookstore.launcher.ports import reserve_ports
from order_queue.config import QueueConfig
from tests.support.db_node.node_environment import NODE
from tests.support.etcd import needs_etcd
from tests.support.identities import Identities
from utils.config import from_environment
from utils.etcd.client import TRY_TIMEOUT_S, EtcdClient
from utils.etcd.errors import EtcdUnavailableError
from utils.etcd.layout import Layout
from utils.rpc.transport import CLEAR_TEXT, use_credentials

pytestmark = needs_etcd

MEMBER, OURS = "etcd/etcd_1", "order_queue/order_queue_1"
START_TIMEOUT_S = 30.0
LAYOUT = Layout("order_queue")


@pytest.fixture
def identities(tmp_path: Path) -> Iterator[Identities]:
    yield Identities(tmp_path / "ours")
    use_credentials(CLEAR_TEXT)


@pytest.fixture
async def endpoint(identities: Identities, tmp_path: Path) -> AsyncIterator[str]:
    client, peer = reserve_ports(2)
    url, peer_url = f"https://127.0.0.1:{client}", f"http://127.0.0.1:{peer}"
    files = identities.files_of(MEMBER)
    process = await asyncio.create_subprocess_exec(
        *("etcd", "--name", "etcd_1", "--data-dir", str(tmp_path / "data"), "--log-level", "error"),
        *("--listen-client-urls", url, "--advertise-client-urls", url),
        *("--listen-peer-urls", peer_url, "--initial-advertise-peer-urls", peer_url),
        *("--initial-cluster", f"etcd_1={peer_url}"),
        *("--cert-file", str(files / "cert.pem"), "--key-file", str(files / "key.pem")),
        *("--client-cert-auth", "--trusted-ca-file", str(files / "ca.pem")),
    )
    yield f"127.0.0.1:{client}"
    process.kill()
    await process.wait()


async def read_revision(client: EtcdClient, timeout_s: float) -> int:
    """Reads from etcd, and returns its current revision."""
    return LAYOUT.view(await client.txn(LAYOUT.look(0), timeout_s=timeout_s)).revision


@contextlib.asynccontextmanager
async def own_client(endpoint: str) -> AsyncIterator[EtcdClient]:
    """A client that uses this process's own certificate."""
    client = EtcdClient((endpoint,))
    try:
        yield client
    finally:
        await client.close()


async def test_only_a_client_with_a_certificate_can_connect(endpoint: str, identities: Identities) -> None:
    files = identities.files_of(OURS)
    given = {"CA": "ca.pem", "CERTIFICATE": "cert.pem", "KEY": "key.pem"}

    async def read_revision_with(*names: str, timeout_s: float) -> int:
        settings = {f"ETCD_{name}_FILE": str(files / given[name]) for name in names}
        config = from_environment(QueueConfig, {**NODE, "QUEUE": "etcd", "ETCD_ENDPOINTS": endpoint, **settings})
        client = EtcdClient(config.etcd_endpoints, config.etcd_credentials)
        try:
            return await read_revision(client, timeout_s)
        finally:
            await client.close()

    assert await read_revision_with(*given, timeout_s=START_TIMEOUT_S) >= 1
    for incomplete in ((), ("CA",)):
        with pytest.raises(EtcdUnavailableError):
            await read_revision_with(*incomplete, timeout_s=2)


async def test_a_process_presents_its_current_certificate(
    endpoint: str, identities: Identities, tmp_path: Path
) -> None:
    untrusted = Identities(tmp_path / "strangers")
    use_credentials(untrusted.of(OURS))
    async with own_client(endpoint) as client:
        with pytest.raises(EtcdUnavailableError):
            await read_revision(client, 2)
        shutil.copytree(identities.files_of(OURS), untrusted.files_of(OURS), dirs_exist_ok=True)
        assert await read_revision(client, START_TIMEOUT_S) >= 1


async def test_renewing_certificates_only_restarts_the_watch(endpoint: str, identities: Identities) -> None:
    use_credentials(identities.of(OURS))
    async with own_client(endpoint) as client:
        await read_revision(client, START_TIMEOUT_S)
        for _ in range(2):
            async with contextlib.aclosing(client.watch(LAYOUT.watch_start, LAYOUT.watch_end)) as changes:
                await anext(changes)
                certificate = await server_certificate(endpoint, identities.files_of(OURS))
                identities.renew()
                assert await server_certificate(endpoint, identities.files_of(OURS)) != certificate, (
                    "etcd reads its files again"
                )
                assert await read_revision(client, 2) >= 1
                with pytest.raises(EtcdUnavailableError):
                    await asyncio.wait_for(anext(changes), 5 * TRY_TIMEOUT_S)


async def server_certificate(endpoint: str, files: Path) -> bytes:
    """Returns the certificate that the server presents."""
    context = ssl.create_default_context(cafile=files / "ca.pem")
    context.load_cert_chain(files / "cert.pem", files / "key.pem")
    _, writer = await asyncio.open_connection(*endpoint.split(":"), ssl=context)
    certificate = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
    writer.transport.abort()
    assert isinstance(certificate, bytes)
    return certificate
