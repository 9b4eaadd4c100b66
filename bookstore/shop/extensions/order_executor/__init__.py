"""The shop's part of the executors: the work that the leader does beside two-phase commit."""
