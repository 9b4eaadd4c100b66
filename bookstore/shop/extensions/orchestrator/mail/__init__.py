"""Sends the email that waits in the queue's outbox (docs/develop/shop.md)."""
