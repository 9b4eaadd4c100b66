"""Vector clocks, and the event history of an order."""
