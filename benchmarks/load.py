"""Sends continuous load to a demonstration shop: python -m benchmarks.load HOST:PORT [--clients N]

Prints one line of measurements every 10 s. `orders_per_s` counts both approved and rejected orders. If DB_NODES is set,
the generator restocks the sample books that it buys, and exits when the shop is live.
"""

import argparse
import json
import sys
from dataclasses import dataclass
from typing import Final

from benchmarks.drive import TITLES, LoadPhase, drive
from bookstore.shop import storage
from bookstore.shop.connection import Shop
from bookstore.shop.errors import RefusedError, ShopError, UnavailableError
from utils.config import ConfigError, from_environment, variable
from utils.db_client.client import Operation
from utils.db_client.keys import details_key, stock_key
from utils.domain.movements import MovementKind
from utils.identity.config import TlsConfig
from utils.rpc.transport import credentials_from
from utils.settings.stored import HEADER_KEY

ROUND_S: Final = 10.0
# A book with fewer copies gets this many more. No round sells that many copies of one book.
DELIVERY_COPIES: Final = 5_000


@dataclass(frozen=True)
class Config:
    database_nodes: tuple[str, ...] = variable("DB_NODES", default=())


def restock(shop: Shop) -> None:
    """Records a delivery of the sample books that run low. Raises RefusedError if the shop is no demonstration."""
    stored = storage.read_stored_settings(shop)
    if stored.settings.is_live:
        raise RefusedError("the shop is live")
    stock = _sample_stock(shop)
    if not stock:
        raise RefusedError("the shop has none of the sample books that the generator buys")
    deliveries = [Operation(key, add=DELIVERY_COPIES) for key, copies in stock.items() if copies < DELIVERY_COPIES]
    if deliveries:
        # The transaction fails if the shop has gone live since its settings were read.
        same_settings = Operation(HEADER_KEY, expected_version=stored.version)
        cause = storage.cause_of(MovementKind.DELIVERY, "load generator")
        storage.transact(shop, [same_settings, *deliveries], books=(), cause=cause)


def _sample_stock(shop: Shop) -> dict[str, int]:
    """Returns the copies by stock key. A book with stored details is left out, because the owner added or edited it."""
    copies = {}
    for title in TITLES:
        stock = storage.read_entry(shop, stock_key(title))
        if stock is not None and storage.read_entry(shop, details_key(title)) is None:
            copies[stock.key] = int(stock.value)
    return copies


def _restock_with_retries(shop: Shop) -> None:
    """Outlasts a database outage. An attempt that finds no leader waits for its timeout, so the loop does not spin."""
    while True:
        try:
            return restock(shop)
        except (UnavailableError, storage.ConflictError) as error:
            print(f"Restocking failed, and is tried again: {error}", file=sys.stderr)


def figures_of(phase: LoadPhase) -> dict[str, float]:
    approved = len(phase.approved_ids)
    return {"approved": approved, "rejected": len(phase.latencies_ms) - approved, **phase.summary()}


def buy(host: str, port: int, clients: int, seconds: float) -> LoadPhase:
    """Unlike a benchmark's own shop, this one may have a Google key, whose quota the orders must not spend."""
    return drive(port, clients, seconds, host, simulatedCustomer=True)


def _keep_buying(host: str, port: int, clients: int) -> None:
    nodes = from_environment(Config).database_nodes
    if not nodes:
        print("DB_NODES is not set, so the books are not restocked and will sell out.", file=sys.stderr)
    with Shop(database_nodes=nodes, credentials=credentials_from(from_environment(TlsConfig))) as shop:
        while True:
            if nodes:
                _restock_with_retries(shop)
            print(json.dumps(figures_of(buy(host, port, clients, ROUND_S))), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.load", description=__doc__)
    parser.add_argument("address", metavar="HOST:PORT", help="the orchestrator's address")
    parser.add_argument("--clients", type=int, default=8)
    arguments = parser.parse_args()
    host, _, port = arguments.address.rpartition(":")
    try:
        _keep_buying(host, int(port), arguments.clients)
    except (ConfigError, ShopError) as error:
        sys.exit(f"The load generator has stopped: {error}.")


if __name__ == "__main__":
    main()
