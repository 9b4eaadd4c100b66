"""A new primary has the queue look for it before any write arrives, so that two detections of silence overlap."""

import asyncio

from bookstore.launcher.system import free_ports
from db_node.config import DatabaseConfig
from db_node.node import DatabaseNode
from utils.pb import witness_pb2 as pb, witness_pb2_grpc
from utils.rpc.server import RpcServer


class Queue(witness_pb2_grpc.CrossCheckServiceServicer):
    def __init__(self):
        self.requests = asyncio.Queue()

    async def CrossCheck(self, request, context):
        self.requests.put_nowait(request)
        return pb.Verdict(is_open=True)


async def test_a_new_primary_asks_for_a_fresh_round_without_a_write(tmp_path):
    queue, server = Queue(), RpcServer("127.0.0.1:0", node_id="queue")
    witness_pb2_grpc.add_CrossCheckServiceServicer_to_server(queue, server)
    await server.start()
    port = free_ports(("db",))["db"]
    config = DatabaseConfig(
        node_id="db",
        bind_host="127.0.0.1",
        port=port,
        peers={"db": f"127.0.0.1:{port}"},
        node_count=1,
        data_dir=str(tmp_path),
        recovery="on",
        order_queue=(f"127.0.0.1:{server.port}",),
    )
    stopping = asyncio.Event()
    running = asyncio.create_task(DatabaseNode(config, books=()).run(stopping))
    try:
        assert (await asyncio.wait_for(queue.requests.get(), 30)).fresh
    finally:
        stopping.set()
        await running
        await server.stop(0)
    assert queue.requests.empty()
