"""The name that keeps a shop's keys in etcd apart from those of other shops."""

import secrets
from pathlib import Path
from typing import Final

from bookstore.launcher.state import has_node_data
from utils.storage.durable_files import write_durably

NAMESPACE_FILE: Final = "etcd_namespace"


def namespace(data_directory: Path) -> str:
    """Returns the shop's ETCD_NAMESPACE. Call it before a new shop has any data, because that fixes it."""
    file = data_directory / NAMESPACE_FILE
    if file.exists():
        return file.read_text()
    if (data_directory / "secrets" / "order_id_key").exists() or has_node_data(data_directory):
        # Releases up to 1.4 have no namespaces, and the shop may return to one of them.
        return ""
    return create_namespace(data_directory)


def create_namespace(data_directory: Path) -> str:
    name = secrets.token_hex(8)
    data_directory.mkdir(parents=True, exist_ok=True)
    write_durably(data_directory / NAMESPACE_FILE, name)
    return name
