"""The orchestrator in one process, from a WSGI request to its serialized RPCs and its log lines.

The counts leave out the HTTP server and the gRPC streams. The other services' responses are prepared (peers.py).
"""

import asyncio
import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from typing import Final
from unittest.mock import patch
from wsgiref.types import WSGIApplication, WSGIEnvironment

from werkzeug.test import create_environ

from benchmarks.instructions import peers
from benchmarks.instructions.load import CLIENTS, ORDERS, WARM_UP_ORDERS, Measured
from orchestrator.composition import compose
from orchestrator.config import OrchestratorConfig
from orchestrator.deadline import ShutdownDeadline
from utils.api.sample_order import order_body
from utils.api.wsgi import run_app
from utils.observe.logging import configure_logging, flush_logs
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.service import run_service

# Nothing connects to this address.
_PEER: Final = "127.0.0.1:1"
_CONFIG: Final = OrchestratorConfig(
    order_id_key="a key for this benchmark",
    transaction_verification=_PEER,
    fraud_detection=_PEER,
    suggestions=_PEER,
    payment_service=_PEER,
    order_queue=(_PEER,),
    order_executor=(_PEER,),
    db_nodes=(_PEER,),
)
# Under Valgrind, these timers would expire, and the work would then depend on the machine's speed.
_TIMERS: Final = (
    "orchestrator.clients.cross_check._INTERVAL_S",
    "orchestrator.clients.groups.WAIT_S_MAX",
    "orchestrator.clients.verification_cleanup.FORGET_AFTER_S",
    "orchestrator.catalogue.book_finder.WAIT_S",
    "orchestrator.catalogue.catalogue_follower.REFRESH_INTERVAL_S",
    "orchestrator.status.recent_orders.AVAILABLE_S",
    "orchestrator.verification.COLLECT_S",
    "orchestrator.verification.SUGGESTIONS_S",
    "utils.observe.log_buffer.DELAY_S",
)
_NEVER_S: Final = 3_600.0


def take_orders(measured: Measured) -> None:
    """Sets up the whole process as a service, with its log and its settings for garbage collection."""

    async def main(_stopping: asyncio.Event) -> None:
        configure_logging("orchestrator", _CONFIG.node_id)
        app, closing, _ = compose(_CONFIG, ShutdownDeadline())
        requests = [_request(number) for number in range(WARM_UP_ORDERS + ORDERS)]
        with closing, ThreadPoolExecutor(CLIENTS) as clients:
            _order_all(app, clients, requests[:WARM_UP_ORDERS])
            with measured():
                _order_all(app, clients, requests[WARM_UP_ORDERS:])

    with ExitStack() as patches:
        for timer in _TIMERS:
            patches.enter_context(patch(timer, _NEVER_S))
        # The clock stands still, so that no request reaches its deadline.
        patches.enter_context(patch("time.monotonic", partial(float, time.monotonic())))
        for channel in (Channel, ClusterChannel):
            patches.enter_context(patch.object(channel, "call", staticmethod(peers.respond)))
        run_service(main)


def _request(number: int) -> WSGIEnvironment:
    headers = {"Idempotency-Key": f"{number:032x}"}
    return create_environ("/checkout", method="POST", json=order_body((peers.TITLE, 1)), headers=headers)


def _order_all(app: WSGIApplication, clients: ThreadPoolExecutor, requests: list[WSGIEnvironment]) -> None:
    for response in clients.map(partial(run_app, app), requests):
        body = json.loads(response.body)
        assert body.get("status") == "Order Approved", body
        assert body["suggestedBooks"], body
    flush_logs()
