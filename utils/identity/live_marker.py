"""The file that tells a container that the shop is live, and so must obey no lab.

The queue's nodes create it, and nothing deletes it. All other containers mount its volume read-only.
"""

import os
from pathlib import Path


def live_marker() -> Path | None:
    """Returns None unless LIVE_MARKER_PATH is set. Only a Compose project with a lab sets it."""
    path = os.environ.get("LIVE_MARKER_PATH")
    return Path(path) if path else None


def obeys_lab() -> bool:
    marker = live_marker()
    return marker is not None and not marker.exists()
