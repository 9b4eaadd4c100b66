"""The Bully election (Garcia-Molina 1982), in which the highest node that responds becomes the leader.

A partition can give Bully two leaders, so the decision log is kept in the database, which fences off the older one.
Read core.py for the algorithm without I/O, then election.py, which runs it with wire.py and fenced_log_client.py.
"""
