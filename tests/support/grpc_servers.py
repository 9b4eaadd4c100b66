"""Tracks the gRPC servers that tests create in their own process, so that none outlives its test file."""

import os
from typing import Any

import grpc
import pytest


def track(patch: pytest.MonkeyPatch) -> dict[grpc.aio.Server, str]:
    """Returns a dictionary that always maps each server that was not stopped to the test that created it."""
    creators: dict[grpc.aio.Server, str] = {}
    create = grpc.aio.server

    def create_tracked(*arguments: Any, **options: Any) -> grpc.aio.Server:
        server = create(*arguments, **options)
        stop = server.stop

        async def stop_tracked(grace: float | None) -> None:
            # gRPC ignores `stop` before `start`.
            if server._server.is_running():
                creators.pop(server, None)
            await stop(grace)

        server.stop = stop_tracked
        creators[server] = os.environ.get("PYTEST_CURRENT_TEST", "")
        return server

    patch.setattr(grpc.aio, "server", create_tracked)
    return creators
