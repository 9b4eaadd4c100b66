"""An event loop with virtual time: when it is idle, its clock jumps to the next scheduled callback."""

import asyncio
import selectors


class _Clock(selectors.DefaultSelector):
    def __init__(self) -> None:
        super().__init__()
        self.now = 0.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        ready = super().select(0)
        if not ready:
            assert timeout is not None, "deadlock: no task can run"
            self.now += max(timeout, 0)
        return ready


class VirtualTimeLoop(asyncio.SelectorEventLoop):
    """This loop does not wait for threads, processes or sockets. Use it only in tests that need no such waits."""

    def __init__(self) -> None:
        self._clock = _Clock()
        super().__init__(self._clock)

    def time(self) -> float:
        return self._clock.now

    def stall(self, seconds: float) -> None:
        """Lets time pass while nothing runs, as in a paused process."""
        self._clock.now += seconds
