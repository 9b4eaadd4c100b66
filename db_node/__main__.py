"""`python -m db_node`: one node of the database."""

import asyncio

from utils.imports import no_garbage_collection

with no_garbage_collection():
    from db_node.config import DatabaseConfig
    from db_node.node import DatabaseNode
    from utils.catalogue import sample_books
    from utils.config import from_environment
    from utils.observe.logging import configure_logging
    from utils.rpc.service import run_service


async def main(stopping: asyncio.Event) -> None:
    config = from_environment(DatabaseConfig)
    configure_logging("db_node", config.node_id)
    await DatabaseNode(config, sample_books()).run(stopping)


if __name__ == "__main__":
    run_service(main)
