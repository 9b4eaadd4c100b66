"""The thread of a simulated person."""

import threading


class Actor:
    """Runs `_work` in its own thread. `_work` starts nothing new once `closing` is set, and ends once `_abandon` is."""

    def __init__(self, name: str, closing: threading.Event) -> None:
        self._closing = closing
        self._abandon = threading.Event()
        self._thread = threading.Thread(target=self._run, name=name)
        # An unexpected exception in the thread, which `join` re-raises.
        self._failure: BaseException | None = None

    def start(self) -> None:
        self._thread.start()

    def join(self, timeout_s: float) -> None:
        """Waits up to `timeout_s` for the current work, then abandons it. Re-raises the thread's exception."""
        self._thread.join(timeout_s)
        self._abandon.set()
        self._thread.join()
        if self._failure is not None:
            raise self._failure

    def _run(self) -> None:
        try:
            self._work()
        except BaseException as error:  # noqa: BLE001
            self._failure = error

    def _work(self) -> None:
        raise NotImplementedError
