"""Backs up a running shop into one archive, and restores a shop from it (docs/operate/backups.md)."""
