"""How a supervisor starts a service with fault hooks. This module has no heavy imports, so a supervisor stays small."""

import os
from typing import Final

NETWORK_MODULE: Final = "lab.faults.in_network"
# The variables that name the link's file, and the protocol of the process's server: "grpc" or "http".
LINK_FILE: Final = "LAB_NETWORK_FILE"
PROTOCOL: Final = "LAB_NETWORK_PROTOCOL"

PROCESS_MODULE: Final = "lab.faults.in_process"
# The variable that names the folder in which faults are armed.
FOLDER: Final = "INNER_FAULTS"


def set_loss(link_descriptor: int, incoming_percent: int, outgoing_percent: int) -> None:
    """Writes the shares of lost packets to an open link file (packet_loss.py)."""
    os.pwrite(link_descriptor, bytes((incoming_percent, outgoing_percent)), 0)
