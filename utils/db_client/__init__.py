"""The client of the database cluster, db_node.

Start with `client`, which reads and writes the keys that `keys` names. `round_robin` spreads its reads over the nodes,
and `watch` keeps a cache up to date.
"""
