"""An etcd that speaks TLS only, and only with those who have a certificate."""

import asyncio
import contextlib
import shutil
import ssl
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from bookstore.launcher.ports import reserve_ports
from order_queue.config import QueueConfig
from tests.support.etcd import needs_etcd
from tests.support.identities import Identities
from tests.unit.engines.test_engines import NODE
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


async def looks(client: EtcdClient, timeout_s: float) -> int:
    """The revision of what it sees."""
    return LAYOUT.view(await client.txn(LAYOUT.look(0), timeout_s=timeout_s)).revision


@contextlib.asynccontextmanager
async def own_client(endpoint: str) -> AsyncIterator[EtcdClient]:
    """Of this process, which has its own certificate."""
    client = EtcdClient((endpoint,))
    try:
        yield client
    finally:
        await client.close()


async def test_whoever_has_a_certificate_is_heard_and_nobody_else(endpoint: str, identities: Identities) -> None:
    files = identities.files_of(OURS)
    given = {"CA": "ca.pem", "CERTIFICATE": "cert.pem", "KEY": "key.pem"}

    async def looks_with(*names: str, timeout_s: float) -> int:
        settings = {f"ETCD_{name}_FILE": str(files / given[name]) for name in names}
        config = from_environment(QueueConfig, {**NODE, "QUEUE": "etcd", "ETCD_ENDPOINTS": endpoint, **settings})
        client = EtcdClient(config.etcd_endpoints, config.etcd_credentials)
        try:
            return await looks(client, timeout_s)
        finally:
            await client.close()

    assert await looks_with(*given, timeout_s=START_TIMEOUT_S) >= 1
    for stranger in ((), ("CA",)):
        with pytest.raises(EtcdUnavailableError):
            await looks_with(*stranger, timeout_s=2)


async def test_a_process_shows_the_certificate_that_it_has_now(
    endpoint: str, identities: Identities, tmp_path: Path
) -> None:
    stranger = Identities(tmp_path / "strangers")
    use_credentials(stranger.of(OURS))
    async with own_client(endpoint) as client:
        with pytest.raises(EtcdUnavailableError):
            await looks(client, 2)
        shutil.copytree(identities.files_of(OURS), stranger.files_of(OURS), dirs_exist_ok=True)
        assert await looks(client, START_TIMEOUT_S) >= 1


async def test_renewed_certificates_cost_a_watch_that_begins_again(endpoint: str, identities: Identities) -> None:
    use_credentials(identities.of(OURS))
    async with own_client(endpoint) as client:
        await looks(client, START_TIMEOUT_S)
        for _ in range(2):
            async with contextlib.aclosing(client.watch(LAYOUT.news, LAYOUT.news_end)) as changes:
                await anext(changes)
                shown = await shown_by(endpoint, identities.files_of(OURS))
                identities.renew()
                assert await shown_by(endpoint, identities.files_of(OURS)) != shown, "etcd reads its files again"
                assert await looks(client, 2) >= 1
                with pytest.raises(EtcdUnavailableError):
                    await asyncio.wait_for(anext(changes), 5 * TRY_TIMEOUT_S)


async def shown_by(endpoint: str, files: Path) -> bytes:
    """The certificate."""
    context = ssl.create_default_context(cafile=files / "ca.pem")
    context.load_cert_chain(files / "cert.pem", files / "key.pem")
    _, writer = await asyncio.open_connection(*endpoint.split(":"), ssl=context)
    shown = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
    writer.transport.abort()
    assert isinstance(shown, bytes)
    return shown
