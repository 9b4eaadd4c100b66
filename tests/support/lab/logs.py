"""The services' own log files, as evidence about one run of an experiment."""

import json
from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from pathlib import Path
from typing import Any, Self

from utils.cluster.topology import cluster_of

Line = dict[str, Any]
ROLE = "the role of this node changed"


class Logs:
    """Each line has its Unix time as `at_ms`. `order_id` is the order that the run links to."""

    def __init__(self, lines: Mapping[str, Sequence[Line]], began_ms: float, order_id: str) -> None:
        self._lines = lines
        self._began_ms = began_ms
        self.order_id = order_id

    @classmethod
    def read(cls, directory: Path, began_ms: float, order_id: str) -> Self:
        return cls({path.stem: _parsed(path) for path in directory.glob("*.log")}, began_ms, order_id)

    def all(self, of: str, event: str | None = None, **fields: object) -> list[Line]:
        """Returns the run's matching lines, oldest first. `of` is a process or a cluster."""
        found = [
            line
            for name, lines in self._lines.items()
            if of in (name, cluster_of(name))
            for line in lines
            if line["at_ms"] >= self._began_ms and event in (None, line["event"]) and fields.items() <= line.items()
        ]
        return sorted(found, key=lambda line: line["at_ms"])

    def first(self, of: str, event: str, **fields: object) -> Line:
        lines = self.all(of, event, **fields)
        assert lines, f"{of} did not log {event!r} with {fields}"
        return lines[0]

    def order(self, name: str) -> str:
        """Returns the id of the run's order that has this number, or whose id starts like this."""
        numbered = self.all("order_queue", order_number=name)
        start = numbered[0]["order_id"] if numbered else name
        (order_id,) = (order_id for order_id in self.orders() if order_id.startswith(start))
        return order_id

    def orders(self) -> Collection[str]:
        return {line["order_id"] for line in self.all("orchestrator", "request received")}

    def role_before(self, node: str, line: Line) -> tuple[str, int]:
        """Returns the node's role and term before any process logged `line`. They may date from before the run."""
        roles = [each for each in self._lines[node] if each["event"] == ROLE and each["at_ms"] < line["at_ms"]]
        return roles[-1]["role"], roles[-1]["term"]

    def term_word(self) -> str:
        """Only Raft's executors log their roles. With Bully, an attempt belongs to an epoch."""
        return "term" if any(line["event"] == ROLE for line in self._lines["order_executor_1"]) else "epoch"

    def before_the_run(self) -> Self:
        earlier = {
            name: [line for line in lines if line["at_ms"] < self._began_ms] for name, lines in self._lines.items()
        }
        return type(self)(earlier, 0, "")

    def restarts(self, process: str) -> list[Line]:
        return self.all(process, "serving" if cluster_of(process) == process else "this node has read its log")


def _parsed(path: Path) -> list[Line]:
    # PostgreSQL and gRPC write plain text, and the last line may still be incomplete.
    texts = path.read_text(errors="replace").split("\n")[:-1]
    lines = (json.loads(text) for text in texts if text.startswith("{") and '"timestamp"' in text)
    return [line | {"at_ms": datetime.fromisoformat(line["timestamp"]).timestamp() * 1_000} for line in lines]
