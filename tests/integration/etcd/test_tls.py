"""Connections to an etcd that requires mutual TLS, and may limit each certificate to a role."""

import asyncio
import base64
import contextlib
import shutil
import ssl
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import httpx
import pytest

from bookstore.launcher import etcd_keys
from bookstore.launcher.ports import reserve_ports
from order_queue.config import QueueConfig
from tests.support.db_node.node_environment import NODE
from tests.support.etcd import needs_etcd
from tests.support.identities import Identities
from tests.support.journal import Journal
from tests.support.waiting import eventually_async
from utils.config import from_environment
from utils.etcd.client import TRY_TIMEOUT_S, EtcdClient
from utils.etcd.errors import EtcdDeniedError, EtcdUnavailableError
from utils.etcd.layout import Layout
from utils.etcd.node import EtcdNode
from utils.etcd.replica import EtcdReplica
from utils.pb import etcd_pb2 as pb
from utils.raft.io.snapshots import SnapshotSchedule
from utils.rpc.transport import CLEAR_TEXT, use_credentials
from utils.storage.formats import FormatTooNewError

pytestmark = needs_etcd

MEMBER, OURS = "etcd/etcd_1", "order_queue/order_queue_1"
START_TIMEOUT_S = 30.0
LAYOUT = Layout("order_queue")
SHOP = Layout("order_queue", "shop")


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


def client_context(files: Path) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=files / "ca.pem")
    context.load_cert_chain(files / "cert.pem", files / "key.pem")
    return context


async def server_certificate(endpoint: str, files: Path) -> bytes:
    """Returns the certificate that the server presents."""
    _, writer = await asyncio.open_connection(*endpoint.split(":"), ssl=client_context(files))
    certificate = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
    writer.transport.abort()
    assert isinstance(certificate, bytes)
    return certificate


async def limit_to(endpoint: str, identities: Identities, *prefixes: str) -> None:
    """Gives our certificate a role for these prefixes, and enables authentication."""

    def encoded(key: str) -> str:
        return base64.b64encode(key.encode()).decode()

    permissions = [
        {"permType": "READWRITE", "key": encoded(prefix), "range_end": encoded(prefix.removesuffix("/") + "0")}
        for prefix in prefixes
    ]
    requests = [("role/add", {"name": "shop"})]
    requests += [("role/grant", {"name": "shop", "perm": permission}) for permission in permissions]
    for user, role in (("root", "root"), ("order_queue_1", "shop")):
        requests.append(("user/add", {"name": user, "options": {"no_password": True}}))
        requests.append(("user/grant", {"user": user, "role": role}))
    async with httpx.AsyncClient(trust_env=False, verify=client_context(identities.files_of(OURS))) as http:
        for path, body in [*requests, ("enable", {})]:
            response = await http.post(f"https://{endpoint}/v3/auth/{path}", json=body, timeout=START_TIMEOUT_S)
            assert response.is_success, response.text


@pytest.fixture
async def client(endpoint: str, identities: Identities) -> AsyncIterator[EtcdClient]:
    use_credentials(identities.of(OURS))
    async with own_client(endpoint) as connected:
        await read_revision(connected, START_TIMEOUT_S)
        yield connected


async def put(client: EtcdClient, key: bytes) -> None:
    request = pb.TxnRequest(success=[pb.RequestOp(request_put=pb.PutRequest(key=key))])
    await client.txn(request, timeout_s=START_TIMEOUT_S)


async def read_log(client: EtcdClient) -> None:
    await EtcdReplica(client, SHOP, Journal(), SnapshotSchedule(entries=0, log_bytes=0)).look()


@contextlib.asynccontextmanager
async def node_of_shop(endpoint: str, node_id: str, journal: Journal) -> AsyncIterator[EtcdNode]:
    settings = {
        "NODE_ID": node_id,
        "RAFT_PEERS": f"{node_id}=127.0.0.1:{NODE['PORT']}",
        "QUEUE": "etcd",
        "ETCD_ENDPOINTS": endpoint,
        "ETCD_NAMESPACE": "shop",
        "SNAPSHOT_ENTRIES": "10",
    }
    node = EtcdNode(from_environment(QueueConfig, NODE | settings), journal)
    await node.start()
    try:
        yield node
    finally:
        await node.stop()


async def test_a_role_for_its_namespace_serves_a_shop_from_its_start_to_its_reset(
    endpoint: str, identities: Identities, client: EtcdClient
) -> None:
    await limit_to(endpoint, identities, "/bookstore/v1/shop/")
    with pytest.raises(EtcdDeniedError):
        await read_revision(client, START_TIMEOUT_S)

    async def is_compacted() -> bool:
        view = SHOP.view(await client.txn(SHOP.follow(0), timeout_s=START_TIMEOUT_S))
        return view.snapshot is not None and not view.entries

    commands, restored = [bytes([number]) for number in range(25)], Journal()
    async with node_of_shop(endpoint, "node_1", Journal()) as first:
        await eventually_async(lambda: first.status.ready, "the node leads")
        for command in commands:
            await first.propose(command, timeout_s=START_TIMEOUT_S)
        await first.read_barrier(timeout_s=START_TIMEOUT_S)
        await eventually_async(is_compacted, "the log is compacted")
        async with node_of_shop(endpoint, "node_2", restored) as second:
            await eventually_async(lambda: restored.commands == commands, "another node restores the snapshot")
            assert second.status.leader_id == "node_1"
            await first.stop()
            await eventually_async(lambda: second.status.ready, "that node takes over")

    # A node survives a refusal of these two, so only a direct call shows that they are permitted.
    await client.txn(SHOP.probe_space(), timeout_s=START_TIMEOUT_S)
    async with contextlib.aclosing(client.watch(SHOP.watch_start, SHOP.watch_end)) as changes:
        await anext(changes)

    assert await etcd_keys._delete((endpoint,), [SHOP, Layout("db_node", "shop")]) == ""
    assert SHOP.view(await client.txn(SHOP.look(0), timeout_s=START_TIMEOUT_S)).head == 0


async def test_only_a_later_format_of_its_own_log_stops_a_node(
    endpoint: str, identities: Identities, client: EtcdClient
) -> None:
    for neighbour in (b"order_queue", b"other/order_queue", b"shop2/order_queue"):
        await put(client, b"/bookstore/v2/%b/now/head" % neighbour)
    await read_log(client)

    await put(client, b"/bookstore/v3/shop/order_queue/now/head")
    await limit_to(endpoint, identities, "/bookstore/v1/shop/", "/bookstore/v3/shop/")
    with pytest.raises(FormatTooNewError, match="/bookstore/v3/shop/order_queue/now/head in etcd of format 3"):
        await read_log(client)
