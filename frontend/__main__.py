"""`python -m frontend`: serves the storefront."""

import asyncio

from utils.imports import no_garbage_collection

with no_garbage_collection():
    from frontend.config import FrontendConfig
    from frontend.server import PageServer
    from utils.config import from_environment
    from utils.observe.logging import configure_logging
    from utils.rpc.service import run_service


async def main(stopping: asyncio.Event) -> None:
    config = from_environment(FrontendConfig)
    configure_logging("frontend", config.node_id)
    await PageServer(config.bind_host, config.port, config.orchestrator_port).run(stopping)


if __name__ == "__main__":
    run_service(main)
