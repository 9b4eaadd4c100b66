"""`python -m orchestrator`: serves the REST interface."""

import asyncio
import os
import threading
from contextlib import AsyncExitStack

from utils.imports import no_garbage_collection

with no_garbage_collection():
    from granian.http import HTTP1Settings
    from granian.server.embed.asyncio import Server

    from orchestrator.composition import compose
    from orchestrator.config import OrchestratorConfig
    from orchestrator.deadline import ShutdownDeadline
    from orchestrator.web.edge import Edge
    from utils.api.http_server import http_server
    from utils.api.origins import accept_host_aliases
    from utils.api.problem_list import with_problem_list, with_timeout_growth
    from utils.config import from_environment
    from utils.observe.logging import configure_logging, get_logger
    from utils.rpc.blocking import BlockingRuntime
    from utils.rpc.service import run_service
    from utils.rpc.transport import listen
    from utils.runtime import portability
    from utils.runtime.delays import Growth, timeout_growth
    from utils.runtime.tasks import Service, background

log = get_logger()

# A container is killed 10 s after SIGTERM, so all requests in flight must complete before that.
DRAIN_S = 7.0
STOP_S_MAX = 9.0
# How long to wait for the server to exit after draining. The server can hang on an already closed connection.
SERVER_EXIT_S = 0.5
HEADER_TIMEOUT_MS = 10_000
HEADER_BYTES_MAX = 16 * 1024
BACKLOG = 1024
# File descriptors for things other than client connections: gRPC channels, logs, event loops.
_OTHER_FILES = 256


class Orchestrator(Service):
    """The gRPC clients, the request threads and the HTTP server."""

    def __init__(self, config: OrchestratorConfig) -> None:
        self._config = config
        self._shutdown = ShutdownDeadline()

    async def _start_parts(self, stack: AsyncExitStack) -> None:
        config = self._config
        app, clients, runtime = compose(config, self._shutdown)
        stack.enter_context(clients)
        edge = Edge(
            accept_host_aliases(app.wsgi_app, config.cors_origins),
            requests_max=config.http_threads,
            requests_per_address_max=config.http_threads_per_address,
            body_timeout_s=config.body_timeout_s,
            trusted_proxies=config.trusted_proxies,
            web_servers=config.web_servers,
            launcher_token=config.launcher_token,
        )
        server = _server(edge, runtime, config)
        serving, _ = await stack.enter_async_context(
            background(server.serve(), _time_out_stalled_clients(config.port, config.response_timeout_s))
        )
        stack.push_async_callback(edge.close)
        stack.push_async_callback(self._drain, server, edge, serving)

    async def _drain(self, server: Server, edge: Edge, serving: asyncio.Task[None]) -> None:
        _exit_within(STOP_S_MAX)
        self._shutdown.set(DRAIN_S)
        # Stop accepting connections and close the idle ones. Requests in flight continue.
        server.stop()  # type: ignore[no-untyped-call]
        await edge.drained()
        await asyncio.wait((serving,), timeout=SERVER_EXIT_S)


async def main(stopping: asyncio.Event) -> None:
    """Raises ConfigError, or RuntimeError if the port is in use."""
    config = from_environment(OrchestratorConfig)
    configure_logging("orchestrator", config.node_id)
    _check_port(config.bind_host, config.port)
    portability.limit_open_files(config.http_connections + _OTHER_FILES)
    await Orchestrator(config).run(stopping)
    log.info("stopped")


def _server(edge: Edge, runtime: BlockingRuntime, config: OrchestratorConfig) -> Server:
    async def read_growth() -> Growth | None:
        return timeout_growth()

    # The timeouts belong to the event loop that makes the calls, which is not the server's.
    app = with_timeout_growth(edge, config.launcher_token, lambda: asyncio.wrap_future(runtime.submit(read_growth())))
    server = http_server(
        with_problem_list(app, config.launcher_token, problem=edge.problem),
        address=config.bind_host,
        port=config.port,
        http1_settings=HTTP1Settings(header_read_timeout=HEADER_TIMEOUT_MS, max_buffer_size=HEADER_BYTES_MAX),
        backlog=BACKLOG,
    )
    server.on_startup(lambda: log.info("serving", address=config.bind_host, port=config.port))
    return server


def _check_port(host: str, port: int) -> None:
    """Raises RuntimeError if the port is in use. Granian would silently share the port and get half the requests."""
    try:
        listen(host, port).close()
    except OSError as error:
        raise RuntimeError(f"port {port} of {host} cannot be used: {error.strerror}") from error


async def _time_out_stalled_clients(port: int, timeout_s: float) -> None:
    """Tells the kernel to close a connection if the client stops reading, because Granian has no timeout for that.

    Granian does not expose its listening socket, so this function polls until the socket exists.
    """
    try:
        while not portability.set_send_timeout(port, timeout_s):  # noqa: ASYNC110 the server does not signal it
            await asyncio.sleep(0.01)
    except NotImplementedError as error:
        log.warning("ANSWER_TIMEOUT_S is not enforced on this system", why=str(error))


def _exit_within(timeout_s: float) -> None:
    """Logs an error and exits if shutdown hangs. Otherwise the process would be killed with no reason in the log."""

    def end() -> None:
        log.error("requests did not complete before the shutdown deadline; exiting")
        os._exit(1)

    timer = threading.Timer(timeout_s, end)
    timer.daemon = True
    timer.start()


if __name__ == "__main__":
    run_service(main)
