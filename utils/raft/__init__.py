"""Raft, which replicates a service's state machine over a cluster of nodes.

To use it, implement `state_machine.StateMachine`, and pass it to `io.node.RaftNode` with a `config.RaftConfig`.
`consensus` is the part of that node's interface which the etcd engine offers too.

To study it, read in this order:

1. `core.state` and `core.messages` have the state and the messages of the paper's figure 2.
2. `core.core` turns messages, ticks and proposals into a `core.ready.Ready`, without any I/O. The rules are in
   `core.election`, `core.follower` and `core.leader`.
3. `io.owner` drives the core, and passes each Ready's work to `io.writer`, `io.transport` and `io.applier`.

docs/learn/raft.md explains the design.
"""
