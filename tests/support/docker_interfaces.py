"""Tells whether the host's network is still changing after a container has started.

Linux gives each new interface an IPv6 address, but only after duplicate address detection, which takes up to 2 s.
"""

from pathlib import Path
from typing import Final

_INTERFACES: Final = Path("/sys/class/net")
_SETTINGS: Final = Path("/proc/sys/net/ipv6/conf")
_ADDRESSES: Final = Path("/proc/net/if_inet6")
# IFA_F_TENTATIVE in linux/if_addr.h.
_TENTATIVE: Final = 0x40


def interfaces_without_address() -> set[str]:
    """Returns Docker's interfaces that are about to get an address. Other systems than Linux have none."""
    names = {path.name for pattern in ("veth*", "br-*") for path in _INTERFACES.glob(pattern)}
    waiting = set(filter(_gets_address, names))
    if waiting:
        addresses = (line.split() for line in _ADDRESSES.read_text().splitlines())
        waiting -= {name for *_, flags, name in addresses if not int(flags, 16) & _TENTATIVE}
    return waiting


def _gets_address(name: str) -> bool:
    try:
        is_connected = (_INTERFACES / name / "carrier").read_text().strip() == "1"
        is_off = any((_SETTINGS / name / each).read_text().strip() == "1" for each in ("disable_ipv6", "addr_gen_mode"))
    except OSError:
        # The interface is down or gone, or the kernel has no IPv6.
        return False
    return is_connected and not is_off
