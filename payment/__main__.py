"""`python -m payment`: the simulated bank.

With RAFT_PEERS, the process is one node of a cluster. Otherwise it runs alone, with a journal on its disk.
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

from utils.imports import no_garbage_collection

with no_garbage_collection():
    from payment.config import PaymentConfig, PaymentNodeConfig, read_config
    from payment.extension import Extension
    from payment.journal_format import JOURNAL_FILE, open_journal
    from payment.level_follower import LevelFollower
    from payment.node import start_node
    from payment.payments import Charge, Payments
    from payment.rebuild import Rebuild, mark_if_new
    from payment.servicer import PaymentServicer
    from utils.clocks.history import PAYMENT
    from utils.cluster.upgrades import MemberServicer
    from utils.extensions import load_extension
    from utils.observe.logging import configure_logging
    from utils.pb.servicers import add_servicers
    from utils.raft.io.failure import DISK_FAILED, INVARIANT_BROKEN, end_process
    from utils.rpc.cluster import ClusterChannel
    from utils.rpc.detours import Origin
    from utils.rpc.server import RpcServer
    from utils.rpc.service import run_service
    from utils.runtime.tasks import Service
    from utils.storage.format_levels import FIRST_LEVEL, Stored, version_at
    from utils.two_phase_commit.io.journal import Journal, JournalledParticipant
    from utils.two_phase_commit.io.process import start_participant
    from utils.two_phase_commit.participant import Record

    _Extension = load_extension("payment", Extension)


class PaymentServer(Service):
    """Either a node of a cluster or a single participant, and the extension's servicers."""

    def __init__(self, config: PaymentConfig | PaymentNodeConfig) -> None:
        self._config = config

    async def _start_parts(self, stack: contextlib.AsyncExitStack) -> None:
        config = self._config
        further_servicers = _Extension().servicers(stack)
        server = config.server()
        add_servicers(server, *further_servicers)
        if isinstance(config, PaymentNodeConfig):
            await start_node(config, server, stack)
        else:
            await _start_alone(config, server, stack)


async def main(stopping: asyncio.Event) -> None:
    config = read_config()
    configure_logging("payment", config.node_id)
    await PaymentServer(config).run(stopping)


async def _start_alone(config: PaymentConfig, server: RpcServer, stack: contextlib.AsyncExitStack) -> None:
    path = Path(config.data_dir) / JOURNAL_FILE
    marker = mark_if_new(path)
    journal = open_journal(path, FIRST_LEVEL)
    payments = Payments(journal.database, config.gateway)
    participant = JournalledParticipant(journal, payments, Record[Charge], host=PAYMENT)
    rebuild = Rebuild(participant, payments, config.gateway)
    is_behind = asyncio.Event()
    add_servicers(server, PaymentServicer(participant, payments, marker.exists, is_behind.set), MemberServicer())
    server.report_problem(rebuild.problem)
    rebuilding = partial(rebuild.keep_complete, marker, config.order_executor, is_behind, Origin(config.node_id))
    following = partial(_follow_level, config, journal, participant)
    await start_participant(
        participant,
        server,
        config,
        stack,
        partial(_exit_on_error, "the rebuild failed", rebuilding),
        partial(_exit_on_error, "the journal's migration failed", following),
        partial(participant.exit_when_deleted, path),
    )


async def _follow_level(config: PaymentConfig, journal: Journal, participant: JournalledParticipant[Charge]) -> None:
    async def adopt_level(level: int) -> None:
        await participant.ask(lambda: journal.migrate(version_at(level, Stored.PAYMENT_JOURNAL)))

    async with contextlib.aclosing(ClusterChannel(config.order_executor)) as executors:
        await LevelFollower(executors=executors, adopt_level=adopt_level).run()


async def _exit_on_error(event: str, work: Callable[[], Awaitable[None]]) -> None:
    try:
        await work()
    except Exception as error:  # noqa: BLE001 - a bug or a disk failure
        end_process(DISK_FAILED if isinstance(error, OSError) else INVARIANT_BROKEN, event, error)


if __name__ == "__main__":
    run_service(main)
