"""`python -m bookstore upgrade finish`: lets the shop write the formats of this release.

    python -m bookstore upgrade finish

Until then, the previous release can return without losing an order. Afterwards, it can only restore the backup that
this command takes. Every node must be up and upgraded.
"""

import argparse
import contextlib
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from bookstore.cli import backup
from bookstore.cli.nodes import Commands, add_command, addressed_nodes, exit_on, is_remote
from bookstore.connection import ClusterConnection
from bookstore.errors import InvalidInputError, ShopError
from bookstore.operation import witnesses
from utils.cluster.upgrades import active_level
from utils.config import ConfigError
from utils.identity.permissions import ORDER_QUEUE
from utils.pb.upgrade_pb2 import CheckMembersRequest, FinishUpgradeRequest
from utils.pb.upgrade_pb2_grpc import UpgradeServiceStub
from utils.pb.witness_pb2_grpc import CrossCheckServiceStub
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import FailedPrecondition
from utils.storage.format_levels import NEWEST_LEVEL
from utils.storage.postgres_stand_in import StandIn

_TIMEOUT_S: Final = 20.0


def add_parser(commands: Commands) -> None:
    actions = add_command(commands, "upgrade", __doc__, _run)
    parser = actions.add_parser("finish", help="take a backup, and start to write the new formats")
    where = parser.add_mutually_exclusive_group()
    where.add_argument("--backup", type=Path, metavar="FILE", help="the backup's file (default: beside the others)")
    where.add_argument("--no-backup", action="store_true", help="for a deployment without backups, such as Swarm")
    parser.add_argument("--encrypt-to", metavar="KEY", help="public keys from `backup-key`, separated by commas")


def _run(data_directory: Path, arguments: argparse.Namespace) -> None:
    with exit_on(ShopError, ConfigError, OSError, prefix="The upgrade was not finished: "):
        if arguments.nodes and not arguments.no_backup:
            raise InvalidInputError("--nodes names only the queue, which is not enough for a backup: add --no-backup")
        queue = addressed_nodes(data_directory, arguments, ORDER_QUEUE)
        with ClusterConnection(queue_nodes=queue) as shop:
            if not shop.run(needs_finishing, queue):
                print("There is nothing to finish: the shop already writes the formats of this release.")
                return
            if not arguments.no_backup:
                _require_postgres(data_directory)
                backup.before_upgrade(shop, data_directory, arguments.backup, arguments.encrypt_to)
            with exit_on(ShopError, prefix="The upgrade may not be finished, so run the command again: "):
                shop.run(finish, queue)
    print("The upgrade is finished. The shop now writes the formats of this release.")


def _require_postgres(data_directory: Path) -> None:
    if not is_remote() and StandIn.of(data_directory).is_active():
        raise InvalidInputError("this demonstration has no PostgreSQL, so it cannot make a backup: add --no-backup")


async def needs_finishing(queue: Sequence[str]) -> bool:
    """Raises FailedPrecondition if a member that is down or not upgraded prevents it, or another ServiceError."""
    async with contextlib.aclosing(ClusterChannel(queue)) as channel:
        stub = UpgradeServiceStub(channel)
        if await active_level(stub, timeout_s=_TIMEOUT_S) >= NEWEST_LEVEL:
            return False
        found = await stub.CheckMembers(CheckMembersRequest(level=NEWEST_LEVEL), timeout=_TIMEOUT_S)
    if found.obstacles:
        raise FailedPrecondition("; ".join(found.obstacles))
    return True


async def finish(queue: Sequence[str]) -> None:
    """The queue checks the members again, because a backup can take long. Raises ServiceError."""
    async with contextlib.aclosing(ClusterChannel(queue)) as channel:
        await UpgradeServiceStub(channel).FinishUpgrade(FinishUpgradeRequest(level=NEWEST_LEVEL), timeout=_TIMEOUT_S)
        # The witnesses note the level in their next round, which would otherwise be seconds away.
        await witnesses.ask(CrossCheckServiceStub(channel))
