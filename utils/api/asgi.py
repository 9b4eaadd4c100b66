"""What the orchestrator's and the storefront's ASGI applications share."""

from collections.abc import Awaitable, Callable, Mapping
from typing import Any


async def disconnection(receive: Callable[[], Awaitable[Mapping[str, Any]]]) -> None:
    """Returns when the client has disconnected. Discards the rest of the request's body."""
    while (await receive())["type"] != "http.disconnect":
        pass
