"""`python -m bookstore.back_office`: serves the back office, and emails the owner about faults."""

import asyncio
import os
import threading
from collections.abc import Callable
from typing import TYPE_CHECKING, Final
from wsgiref.types import WSGIApplication

from utils.imports import no_garbage_collection

with no_garbage_collection():
    from granian.http import HTTP1Settings

    from bookstore.back_office.config import BackOfficeConfig
    from bookstore.back_office.gateway import Gateway
    from bookstore.back_office.store import Store
    from utils.api.http_server import http_server
    from utils.config import ConfigError, from_environment
    from utils.observe.logging import configure_logging, get_logger
    from utils.rpc.service import run_service
    from utils.rpc.transport import listen
    from utils.runtime import portability
    from utils.runtime.tasks import background

if TYPE_CHECKING:
    from bookstore.back_office.database_store import DatabaseStore

log = get_logger()

CONNECTIONS_MAX: Final = 512
HEADER_TIMEOUT_MS: Final = 15_000
# A container is killed 10 s after SIGTERM. Every change to the shop is atomic, so a request may be cut short.
STOP_S_MAX: Final = 5.0
_FINISHER_DELAY_S: Final = 30.0


def _follow_database(config: BackOfficeConfig) -> "DatabaseStore":
    from bookstore.back_office.database_store import DatabaseStore  # noqa: PLC0415
    from bookstore.shop.connection import Shop  # noqa: PLC0415

    # The login is copied now, because the owner's first visit may be during an outage of the database.
    shared = DatabaseStore(Shop(database_nodes=config.db_nodes), config.order_id_key)
    threading.Thread(target=shared.rings.follow, name="state", daemon=True).start()
    return shared


def _watch(config: BackOfficeConfig, shared: "DatabaseStore | None") -> None:
    """Runs until the process ends. A shop without a mail server does not load the checks and the email libraries."""
    from utils.api.smtp_url import is_off  # noqa: PLC0415

    if is_off(config.smtp_url):
        return
    from bookstore.back_office.alerts.memory import AlertMemory  # noqa: PLC0415
    from bookstore.back_office.alerts.watcher import AlertWatcher  # noqa: PLC0415
    from bookstore.back_office.app import connect  # noqa: PLC0415

    try:
        watcher = AlertWatcher(config, connect(config), AlertMemory(config.directory, shared))
    except ConfigError as error:
        # The orchestrator cannot start either, and the owner needs the pages to see that.
        log.error("alarm: faults cannot be reported by email", why=str(error))  # noqa: TRY400
    else:
        watcher.run()


def _finish_going_live(config: BackOfficeConfig) -> None:
    from bookstore.back_office.going_live import finish_going_live  # noqa: PLC0415

    finish_going_live(config)


def _loader(config: BackOfficeConfig, shared: "DatabaseStore | None") -> Callable[[], WSGIApplication]:
    """The pages and their libraries take most of the process's memory and startup time, so they are imported late."""

    def load() -> WSGIApplication:
        from bookstore.back_office.app import connect, create_app  # noqa: PLC0415

        return create_app(config, connect(config), shared or Store(config.directory))

    return load


async def main(stopping: asyncio.Event) -> None:
    """Raises ConfigError, or OSError if the port is in use."""
    config = from_environment(BackOfficeConfig)
    configure_logging("back_office", config.node_id)
    config.directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    # Granian would silently share a port that is in use.
    listen(config.bind_host, config.port).close()
    shared = _follow_database(config) if config.state == "database" else None
    if config.smtp_url:
        threading.Thread(target=_watch, args=(config, shared), name="alerts", daemon=True).start()
    # It starts late, so that it neither slows the start down nor reports the services that are still starting.
    finisher = threading.Timer(_FINISHER_DELAY_S, _finish_going_live, (config,))
    finisher.daemon = True
    finisher.start()
    # Half of the files are for uploads, logs and the connections to the services.
    portability.limit_open_files(2 * CONNECTIONS_MAX)
    server = http_server(
        Gateway(_loader(config, shared), config.trusted_proxies),
        address=config.bind_host,
        port=config.port,
        http1_settings=HTTP1Settings(header_read_timeout=HEADER_TIMEOUT_MS),
    )
    server.on_startup(lambda: log.info("serving", address=config.bind_host, port=config.port))
    deadline = threading.Timer(STOP_S_MAX, os._exit, (0,))
    deadline.daemon = True

    async def stop_on_request() -> None:
        try:
            await stopping.wait()
        finally:
            deadline.start()
        server.stop()  # type: ignore[no-untyped-call]

    async with background(stop_on_request()):
        await server.serve()


if __name__ == "__main__":
    run_service(main)
