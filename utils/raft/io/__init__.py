"""Runs Raft's pure core with a clock, a disk and a network.

Read node.py for the interface, and then owner.py, the loop that drives the core. That loop hands its work to writer.py
and storage.py for the disk, to transport.py for the peers, and to applier.py for the state machine and its snapshots.
"""
