"""The oldest pgvector that the launcher and the suggestions service accept."""

from typing import Final

# This version added iterative index scans. Without them, a search silently returns at most 40 neighbours.
PGVECTOR_MIN: Final = (0, 8)
