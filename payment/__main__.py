"""`python -m payment`: the simulated bank, and the providers that collect real payments."""

import asyncio
from pathlib import Path

from payment.config import PaymentConfig, StripeConfig
from payment.payments import Charge, Payments, open_journal
from payment.provider_servicer import ProviderServicer
from payment.rebuild import Rebuild, mark_if_new
from payment.servicer import PaymentServicer
from payment.simulated_gateway import SimulatedGateway
from utils.clocks.history import PAYMENT
from utils.config import from_environment
from utils.observe.logging import configure_logging
from utils.pb.billing_pb2_grpc import add_ProviderServiceServicer_to_server
from utils.pb.payment_pb2_grpc import add_PaymentServiceServicer_to_server
from utils.raft.io.failure import DISK_FAILED, INVARIANT_BROKEN, end_process
from utils.rpc.service import run_service
from utils.two_phase_commit.io.journal import JournalledParticipant
from utils.two_phase_commit.io.process import serve_participant
from utils.two_phase_commit.participant import Record


async def main(stopping: asyncio.Event) -> None:
    config = from_environment(PaymentConfig)
    configure_logging("payment", config.node_id)
    stripe = None
    if (stripe_config := from_environment(StripeConfig)).key:
        from payment.stripe_provider import StripeProvider  # noqa: PLC0415 - the SDK is large, and most shops lack a key

        stripe = StripeProvider(stripe_config)
    path = Path(config.data_dir) / "payment.sqlite"
    marker = mark_if_new(path)
    journal = open_journal(path)
    gateway = SimulatedGateway(config.seed, config.card_success_rate, config.bank_success_rate)
    payments = Payments(journal.database, gateway)
    participant = JournalledParticipant(journal, payments, Record[Charge], host=PAYMENT)
    server = config.server()
    add_PaymentServiceServicer_to_server(PaymentServicer(participant, payments, marker.exists), server)  # type: ignore[arg-type]
    add_ProviderServiceServicer_to_server(ProviderServicer(stripe), server)  # type: ignore[arg-type]
    rebuild = Rebuild(participant, payments, gateway)
    rebuilding = asyncio.create_task(rebuild.run_if_marked(marker, config.order_executor))
    rebuilding.add_done_callback(_exit_if_failed)
    # The rebuild must end before the journal closes.
    stopped = asyncio.create_task(stopping.wait())
    stopped.add_done_callback(lambda _: rebuilding.cancel())
    try:
        await serve_participant(participant, server, config, stopping)
    finally:
        stopped.cancel()
        if stripe is not None:
            await stripe.disconnect()


def _exit_if_failed(rebuilding: asyncio.Task[None]) -> None:
    if not rebuilding.cancelled() and (error := rebuilding.exception()) is not None:
        end_process(DISK_FAILED if isinstance(error, OSError) else INVARIANT_BROKEN, "the rebuild failed", error)


if __name__ == "__main__":
    run_service(main)
