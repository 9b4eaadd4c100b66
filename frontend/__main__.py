"""`python -m frontend`: serves the storefront."""

import asyncio

from utils.imports import no_garbage_collection

with no_garbage_collection():
    from frontend.config import FrontendConfig
    from frontend.server import CONNECTIONS_MAX, PageServer
    from utils.config import from_environment
    from utils.observe.logging import configure_logging
    from utils.rpc.service import run_service
    from utils.runtime import portability


async def main(stopping: asyncio.Event) -> None:
    config = from_environment(FrontendConfig)
    configure_logging("frontend", config.node_id)
    # Each connection may need a second one to the orchestrator, or a file. The rest is headroom.
    portability.limit_open_files(3 * CONNECTIONS_MAX)
    await PageServer(config.bind_host, config.port, config.orchestrator_port, config.launcher_token).run(stopping)


if __name__ == "__main__":
    run_service(main)
