"""The types with which a command reads the queue's log. The shop replaces them with its own.

The queue's own extension knows them too, but importing its servicers would double the time that `reset` takes.
"""

from typing import Any

from order_queue import log_format
from order_queue.machine import QueueMachine
from utils.extensions import load_extension
from utils.storage.formats import Format


class Extension:
    queue_machine: type[QueueMachine] = QueueMachine
    queue_command: Format[Any] = log_format.COMMAND


def installed() -> type[Extension]:
    return load_extension("operation", Extension)
