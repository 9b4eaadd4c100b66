"""Vector clocks, and the event history of an order.

Wall clocks on different machines cannot tell which event may have caused which. Vector clocks can, so an order carries
one from service to service. docs/learn/clocks.md has an example. Read in this order:

1. vector_clock.py: tick, merge and happened before.
2. history.py: how each host stamps and stores its events.
"""
