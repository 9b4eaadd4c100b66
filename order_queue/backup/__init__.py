"""The queue's part in a backup (docs/operate/backups.md)."""
