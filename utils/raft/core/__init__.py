"""The Raft protocol as a deterministic state machine: messages, ticks and proposals go in, and a Ready comes out.

It has no disk, network or clock, so a simulation can replay any run from its seed. Read in this order:

1. messages.py, state.py and log.py: the RPCs and the state of the paper's figure 2.
2. core.py and ready.py: the inputs, and what the owner must do with the output.
3. election.py: how a node becomes the leader.
4. follower.py, leader.py, replication.py and progress.py: how entries are copied and committed.
5. reads.py, follower_reads.py and configuration.py: linearizable reads and membership changes.
6. recovery.py and founding.py: what the paper leaves out, namely nodes and clusters that have lost their data.
"""
