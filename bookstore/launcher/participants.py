"""The participants of two-phase commit that a user adds with PARTICIPANTS, and runs beside the shop.

| what happens to such a participant | result |
|---|---|
| It is slow or down. | Orders wait, and none is rejected for it. The shop is not ready, and backups fail. |
| It restarts with its journal. | It keeps its votes, and learns the decisions that it has missed. |
| It restarts without its journal. | It votes on new orders. A commit that it had not acknowledged never completes. |
| The shop goes live. | It switches to mutual TLS with the other processes (certificates.py). |
| The shop restarts without the variable. | It still takes part, or its vetoes would end unnoticed. |
| The shop is backed up and restored. | Its journal is part of the cut. Its address is not, so `up` asks for that. |
"""

import json
import os
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec

from bookstore.launcher.system import PORTS
from utils.cluster.topology import NODE_PREFIXES, cluster_of
from utils.config import ConfigError, from_environment, variable
from utils.identity.permissions import PARTICIPANT, SERVICES
from utils.identity.spiffe import Identity
from utils.storage.durable_files import write_durably

# This file of the data directory has each participant's address by its name.
REMEMBERED_FILE: Final = "participants.json"
# A participant's name is also that of its certificate's folder, its data folder and its part of a backup.
_RESERVED: Final = frozenset(
    {*SERVICES, *PORTS, "database", "authority", "identity", "secrets", "logs", "packing", "recording"}
    | {"covers", "order_records"}
)


@dataclass(frozen=True)
class _Setting:
    addresses: dict[str, str] | None = variable("PARTICIPANTS", default=None)


def is_valid_name(name: str) -> bool:
    try:
        Identity(PARTICIPANT, name)
    except ValueError:
        return False
    # Some file systems ignore case.
    return name.lower() not in _RESERVED and cluster_of(name.lower()) not in NODE_PREFIXES


def from_variable() -> dict[str, str]:
    """Returns the addresses in PARTICIPANTS by name. Raises ConfigError."""
    addresses = from_environment(_Setting).addresses or {}
    for name, address in addresses.items():
        if not is_valid_name(name):
            rule = "use letters, digits, '-' and '_', and no name of the shop's own services or folders"
            raise ConfigError(f"PARTICIPANTS cannot have the name {name!r}: {rule}")
        host, _, port = address.rpartition(":")
        if not host or not port.isdecimal():
            raise ConfigError(f"PARTICIPANTS must give {name} an address of the form host:port, not {address!r}")
    return addresses


def remembered(data_directory: Path) -> dict[str, str]:
    """Returns the addresses of a local shop's participants by name. Raises ConfigError or OSError."""
    file = data_directory / REMEMBERED_FILE
    try:
        return msgspec.json.decode(file.read_bytes(), type=dict[str, str]) if file.exists() else {}
    except msgspec.DecodeError:
        raise ConfigError(f"{file} is damaged: start the shop with PARTICIPANTS again") from None


def remember_restored(data_directory: Path, names: Iterable[str]) -> None:
    """Makes the next start ask for the addresses. Raises OSError."""
    _remember(data_directory, dict.fromkeys(names, ""))


def adopt(data_directory: Path) -> None:
    """Remembers PARTICIPANTS if it is set, even to "". Otherwise sets it as remembered. Raises ConfigError."""
    if "PARTICIPANTS" in os.environ or "PARTICIPANTS_FILE" in os.environ:
        _remember(data_directory, from_variable())
        return
    addresses = remembered(data_directory)
    if not all(addresses.values()):
        example = ",".join(f"{name}=HOST:PORT" for name in addresses)
        raise ConfigError(f"the restored shop has added participants: set PARTICIPANTS={example}, or to '' for none")
    if addresses:
        os.environ["PARTICIPANTS"] = ",".join(map("=".join, addresses.items()))


def _remember(data_directory: Path, addresses: Mapping[str, str]) -> None:
    if addresses or (data_directory / REMEMBERED_FILE).exists():
        write_durably(data_directory / REMEMBERED_FILE, json.dumps(addresses))
