"""Explains why the vector worker or the model's download has failed."""

from utils.observe import bugs
from utils.observe.logging import get_logger
from utils.observe.tracebacks import summarize

log = get_logger()


def report_failure(stderr: bytes) -> str:
    """Returns the cause. An expected failure prints only that, so a traceback is reported as a bug of the service."""
    output = stderr.decode(errors="replace").strip()
    failure = summarize(output)
    if not failure.place:
        return output
    bugs.record_at(failure.kind, failure.place)
    log.error("a subprocess failed", exception=output)
    return str(failure)
