import random
from collections.abc import Iterator
from typing import Any

import grpc
import pytest


@pytest.fixture(autouse=True)
def _same_jitter() -> None:
    """Seeds the global generator that backoff jitter uses, so that runs in virtual time are reproducible."""
    random.seed(0)


@pytest.fixture(autouse=True)
def _no_leaked_servers() -> Iterator[None]:
    """A leaked gRPC server keeps its port, and can print "Error in sys.excepthook" when Python exits."""
    leaked: set[grpc.aio.Server] = set()
    create = grpc.aio.server

    def create_tracked(*arguments: Any, **options: Any) -> grpc.aio.Server:
        server = create(*arguments, **options)
        stop = server.stop

        async def stop_tracked(grace: float | None) -> None:
            # gRPC ignores `stop` before `start`.
            if server._server.is_running():
                leaked.discard(server)
            await stop(grace)

        server.stop = stop_tracked
        leaked.add(server)
        return server

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(grpc.aio, "server", create_tracked)
        yield
    assert not leaked, "the test must start and stop each gRPC server that it creates"
