"""The shop's part of the queue: all that happens to an order after it has completed. Start with machine.py."""
