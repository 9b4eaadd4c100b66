"""A replicated log in etcd, which a service can use instead of our own Raft.

Read node.py for the election, and layout.py for the keys and their fenced transactions. Then leader_term.py appends to
the log, and replica.py applies it. client.py explains the timeouts and the failover between etcd's members.
"""
