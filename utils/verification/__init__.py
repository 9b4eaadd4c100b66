"""The protocol by which the three verification services check an order in causal order.

The orchestrator sends the order to all three concurrently. Each check is an event, which waits until the service's
vector clock shows that its prerequisites have happened. The first failure stops all three. Read in this order:

1. events.py: the events and their prerequisites. graph.py validates them, and derives their clocks.
2. run_state.py: the protocol's rules, without I/O.
3. peer.py: how a service performs its events.
4. runs.py, notifier.py and wire.py: the table of runs, the notifications to peers, and their messages.

rules.py and address_rules.py check items and user data. The orchestrator also uses them, to check a form.
"""
