"""Finishes going live in the background, if that was interrupted or a test order arrived late."""

import time
from typing import Final

from bookstore.back_office.config import BackOfficeConfig
from bookstore.shop import going_live
from bookstore.shop.connection import Shop
from bookstore.shop.errors import ShopError
from utils.observe.logging import get_logger
from utils.runtime.retries import is_worth_logging

log = get_logger()

INTERVAL_S: Final = 20.0


def finish_going_live(config: BackOfficeConfig) -> None:
    """Blocks until the shop is live, and the copies of its test orders are back in stock."""
    failures = 0
    with Shop(database_nodes=config.db_nodes, queue_nodes=config.order_queue) as shop:
        while True:
            try:
                if going_live.return_copies(shop):
                    return
                failures = 0
            except ShopError as error:
                # Today reports the service that is down.
                failures += 1
                if is_worth_logging(failures):
                    log.warning("cannot check whether test orders hold copies", error=str(error))
            time.sleep(INTERVAL_S)
