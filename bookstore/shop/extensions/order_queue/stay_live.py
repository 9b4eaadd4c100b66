"""Undoes a return to test mode, which releases up to 2.0 allowed.

Old nodes apply the same log, so the meaning of their command cannot change. The leader logs that the shop is live
instead, which makes test orders of the simulated orders since. Its cross-check then makes the settings live.
"""

from typing import NoReturn

from bookstore.shop.extensions.order_queue import commands
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.extensions.order_queue.wakeups import LIVE
from utils.observe.logging import get_logger
from utils.rpc.errors import ServiceError
from utils.runtime.retries import is_worth_logging, retry

log = get_logger()


async def stay_live(replica: ShopReplica) -> NoReturn:
    machine = replica.machine

    async def undo_return() -> None:
        if replica.node.status.ready and machine.is_live and not machine.are_all_simulated_orders_tests:
            await replica.propose(commands.SetLive(live=True), None)
            log.warning("an earlier release returned this shop to test mode, and it is now live again")

    while True:
        await retry(undo_return, on=ServiceError, on_failure=_log_failure)
        # A new leader is woken too.
        await replica.wakeups.wait(LIVE)


def _log_failure(error: ServiceError, failures: int) -> None:
    if is_worth_logging(failures):
        log.warning("the shop's return to test mode cannot be undone yet", error=str(error))
