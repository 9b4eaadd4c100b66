"""The queue's part in a backup (docs/backups.md)."""
