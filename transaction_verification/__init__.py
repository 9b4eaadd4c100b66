"""Checks an order's items (event A), user data (event B), and card or bank account (event C).

This is the simplest of the three verification services, because its checks need no stored data. utils/verification has
the protocol that orders their events. Read in this order:

1. servicer.py: how a request becomes three checks.
2. utils/verification/rules.py: what A and B reject. payment_rules.py: what C rejects.
3. __main__.py: how the process starts and stops.
"""
