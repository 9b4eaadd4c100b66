"""Runs inside a release's code, for record_log.py: encodes and applies commands as that release does.

Each line of the input is a command in hexadecimal. The response is the release's log entry, or an empty line if it has
no such command. The release's snapshot follows the last one.
"""

import importlib
import inspect
import sys
import threading
from pathlib import Path

import msgspec

# Where the releases have the shop's queue, newest first.
FOLDERS = ("bookstore/shop/extensions/order_queue", "order_queue/shop", "order_queue")


def first_module(*names):
    paths = (f"{folder}/{name}" for folder in FOLDERS for name in names)
    path = next(path for path in paths if Path(f"{path}.py").exists())
    return importlib.import_module(path.replace("/", "."))


def new_machine():
    module = first_module("machine", "shop_machine", "queue_machine")
    kind = getattr(module, "ShopMachine", None) or module.QueueMachine
    if "heap" in inspect.signature(kind).parameters:
        return kind(first_module("order_heap").OrderHeap(threading.Lock()))
    return kind()


def main():
    log_format = first_module("log_format", "commands")
    stored = getattr(log_format, "COMMAND", None) or log_format.FORMAT
    machine = new_machine()
    index = 0
    for line in sys.stdin:
        data = bytes.fromhex(line)
        try:
            command = stored.decode(data)
        except msgspec.ValidationError:
            print(flush=True)
            continue
        is_activation = command == getattr(log_format, "ACTIVATION", None)
        entry = log_format.activation(data[0]) if is_activation else log_format.encode(command)
        index += 1
        machine.apply(index, entry)
        print(entry.hex(), flush=True)
    print(machine.snapshot().hex())


if __name__ == "__main__":
    main()
