"""Health checks for a supervisor whose processes serve nothing."""

from bookstore.launcher.system import ProcessSpec

WAIT_S = 30


class FakeProber:
    def __init__(self) -> None:
        self.unhealthy: set[str] = set()

    async def healthy(self, spec: ProcessSpec) -> bool:
        return spec.name not in self.unhealthy
