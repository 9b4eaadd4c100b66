"""Whether the shop is sound: the audit, its health, and its readiness to go live."""
