"""Overlaps the steps of a backup that do not depend on each other, because each costs a round trip."""

import asyncio
from collections.abc import Coroutine
from typing import Any


async def concurrently(*steps: Coroutine[Any, Any, Any]) -> list[Any]:
    """Returns the results in order. The first error cancels the other steps, and is raised as it is."""
    try:
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(step) for step in steps]
    except ExceptionGroup as errors:
        first = errors.exceptions[0]
    else:
        return [task.result() for task in tasks]
    raise first
