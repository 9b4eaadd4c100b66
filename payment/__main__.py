"""`python -m payment`: the simulated payment provider."""

import asyncio
from pathlib import Path

from payment.config import PaymentConfig
from payment.payments import Charge, Payments, open_journal
from payment.servicer import PaymentServicer
from payment.simulated_gateway import SimulatedGateway
from utils.clocks.history import PAYMENT
from utils.config import from_environment
from utils.observe.logging import configure_logging
from utils.pb.payment_pb2_grpc import add_PaymentServiceServicer_to_server
from utils.rpc.service import run_service
from utils.two_phase_commit.io.journal import JournalledParticipant
from utils.two_phase_commit.io.process import serve_participant
from utils.two_phase_commit.participant import Record


async def main(stopping: asyncio.Event) -> None:
    config = from_environment(PaymentConfig)
    configure_logging("payment", config.node_id)
    journal = open_journal(Path(config.data_dir) / "payment.sqlite")
    payments = Payments(
        journal.database, SimulatedGateway(config.seed, config.card_success_rate, config.bank_success_rate)
    )
    participant = JournalledParticipant(journal, payments, Record[Charge], host=PAYMENT)
    server = config.server()
    add_PaymentServiceServicer_to_server(PaymentServicer(participant, payments), server)  # type: ignore[arg-type]
    await serve_participant(participant, server, config, stopping)


if __name__ == "__main__":
    run_service(main)
