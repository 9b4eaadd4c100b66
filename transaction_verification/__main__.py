"""Runs the service that checks an order's items, user data and payment: `python -m transaction_verification`."""

import asyncio
from contextlib import AsyncExitStack
from datetime import UTC, date, datetime

from utils.imports import no_garbage_collection

with no_garbage_collection():
    from transaction_verification.config import TransactionVerificationConfig
    from transaction_verification.payment_rules import date_for_cards
    from transaction_verification.servicer import TransactionVerificationServicer
    from utils.config import from_environment
    from utils.i18n.countries import load_country_names
    from utils.observe.logging import configure_logging
    from utils.pb.servicers import add_servicers
    from utils.rpc.server import RpcServer
    from utils.rpc.service import run_service
    from utils.runtime.tasks import Service
    from utils.verification.events import TRANSACTION_VERIFICATION
    from utils.verification.peer import VerificationPeer


def _today() -> date:
    return date_for_cards(datetime.now(UTC))


class TransactionVerification(Service):
    """The gRPC server, and this service's part in each verification run."""

    def __init__(self, config: TransactionVerificationConfig) -> None:
        self._config = config

    async def _start_parts(self, stack: AsyncExitStack) -> None:
        config = self._config
        load_country_names()
        server = RpcServer(f"{config.bind_host}:{config.port}", node_id=config.node_id)
        verification = VerificationPeer(TRANSACTION_VERIFICATION)
        add_servicers(server, verification, TransactionVerificationServicer(verification, _today))
        stack.push_async_callback(verification.close)
        await server.start()
        stack.push_async_callback(server.stop)
        await server.set_serving(True)


async def main(stopping: asyncio.Event) -> None:
    config = from_environment(TransactionVerificationConfig)
    configure_logging(TRANSACTION_VERIFICATION, config.node_id)
    await TransactionVerification(config).run(stopping)


if __name__ == "__main__":
    run_service(main)
