"""Finds out whether this system lets a test drop packets."""

import socket

from utils.runtime import portability


def why_no_packet_loss() -> str:
    """Returns the reason why `drop_incoming` cannot work on this system, or "" if it can."""
    if not portability.is_linux():
        return "only Linux can drop the packets of a process"
    try:
        with socket.socket() as probe:
            portability.drop_incoming(probe)
    except OSError as error:
        return f"the kernel refuses packet filters ({error.strerror}); newer kernels require CAP_NET_ADMIN"
    return ""
