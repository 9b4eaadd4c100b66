"""`python -m fraud_detection`: checks an order's user (event D) and payment method (event E) for fraud."""

import asyncio
import secrets
import time
from contextlib import AsyncExitStack

from utils.imports import no_garbage_collection

with no_garbage_collection():
    from fraud_detection.config import FraudDetectionConfig
    from fraud_detection.detector import Detector
    from fraud_detection.fingerprint import Fingerprints
    from fraud_detection.servicer import FraudDetectionServicer
    from utils.config import from_environment
    from utils.generative_ai.client import open_generative_ai
    from utils.observe.logging import configure_logging
    from utils.pb.servicers import add_servicers
    from utils.rpc.server import RpcServer
    from utils.rpc.service import run_service
    from utils.runtime.tasks import Service
    from utils.verification.events import FRAUD_DETECTION
    from utils.verification.peer import VerificationPeer


class FraudDetection(Service):
    """The detector, the optional generative model and the gRPC server."""

    def __init__(self, config: FraudDetectionConfig) -> None:
        self._config = config

    async def _start_parts(self, stack: AsyncExitStack) -> None:
        config = self._config
        server = RpcServer(f"{config.bind_host}:{config.port}", node_id=config.node_id)
        verification = VerificationPeer(FRAUD_DETECTION)
        fingerprints = Fingerprints(config.fraud_key or secrets.token_hex(32))
        ai = open_generative_ai(config)
        servicer = FraudDetectionServicer(verification, config, Detector(config, fingerprints), time.monotonic, ai)
        add_servicers(server, verification, servicer)
        if ai is not None:
            server.report_problem(ai.problem)
            stack.push_async_callback(ai.close)
            await ai.load()
        stack.push_async_callback(verification.close)
        await server.start()
        stack.push_async_callback(server.stop)
        await server.set_serving(True)


async def main(stopping: asyncio.Event) -> None:
    config = from_environment(FraudDetectionConfig)
    configure_logging(FRAUD_DETECTION, config.node_id)
    await FraudDetection(config).run(stopping)


if __name__ == "__main__":
    run_service(main)
