"""The queue's part in a backup (docs/develop/shop.md)."""
