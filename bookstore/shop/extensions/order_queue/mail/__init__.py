"""The outbox, from which the orchestrators take the email that they send (docs/develop/shop.md)."""
