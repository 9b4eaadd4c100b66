"""`python -m order_queue`: one node of the order queue."""

import asyncio

from utils.imports import no_garbage_collection

with no_garbage_collection():
    from order_queue.config import QueueConfig
    from order_queue.node import QueueNode
    from utils.config import from_environment
    from utils.observe.logging import configure_logging
    from utils.rpc.service import run_service


async def main(stopping: asyncio.Event) -> None:
    config = from_environment(QueueConfig)
    configure_logging("order_queue", config.node_id)
    await QueueNode(config).run(stopping)


if __name__ == "__main__":
    run_service(main)
