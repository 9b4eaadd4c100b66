"""Assignment 4: a whole Raft node.

Complete the class `Node`, one stage after the other. To mark one stage, or all four, run:

    make mark ASSIGNMENT=raft_node STAGE=elections
    make mark ASSIGNMENT=raft_node

You need figure 2 and sections 5.1 to 5.4 of "In Search of an Understandable Consensus Algorithm (Extended Version)", by
Ongaro and Ousterhout. There are no snapshots and no membership changes. A solution takes about 150 lines.

THE SIMULATOR

Your node has no threads, sockets, files or clock. A simulator calls its methods, one at a time, and the node acts
through its `Host`. Clusters have 1 to 5 nodes. A majority is more than half of all nodes, also if their number is even.

A run begins with *faults*. Any message can be lost or delayed, so the network can be partitioned in any way. The timers
of one node fire in the order of their deadlines, but a node can stand still, or run faster than the others. The faults
end at the latest when a log has 20 entries. Each stage adds to the one before it:

    elections       There are no commands. You need the timers, RequestVote, and AppendEntries as a heartbeat.
    replication     Clients propose commands, which the nodes must replicate, commit and apply.
    persistence     A node can crash between two calls. It restarts as a new `Node`, with only what it has stored.
    unreliable      A message can overtake another from the same sender, and can arrive again at any later time.

Some runs end with a *calm period*. The messages that are under way are lost, and a majority or more of the nodes form a
*group*. In the group, no node crashes, timers are exact, and messages arrive in order after 1 to 10 ms. The other nodes
are partitioned from the group, but in the last stage their messages of older terms may keep arriving.

THE PROPERTIES

These must hold after every call. An entry counts as committed as soon as any node's `commit_index` covers it.

    election safety         A term has at most one leader.
    leader append-only      A leader never changes or deletes an entry of its log.
    log matching            Two logs with an entry of the same index and term are identical up to that entry.
    leader completeness     A leader has every entry that was committed in an earlier term.
    state machine safety    Up to its `commit_index`, every node's log has the committed entries. A node applies only
                            those, in order and once each. After a restart, it starts again at index 1.
    durable commit          Every committed entry is in the logs of a majority.
    validity                A committed command was proposed by a client, and is committed at only one index.
    persistence             A restart loses no term, vote or entry that the node had when it last sent a response.

These must hold in a calm period. Heartbeats every 50 ms and election timeouts of 150 to 300 ms meet them with ease.

    leader election         Within 5 s, the group has a leader, and all its other nodes have responded to an
                            AppendEntries of that leader.
    stable leader           From then on, that node remains the leader, and no node of the group changes its term.
    progress                Within 5 s more, the whole group has applied what the leader has committed, and every
                            command of the leader's term. It applies a further command within 5 s of its proposal.
    economy                 A node sends another at most 500 messages in each second. When the properties above are
                            met, the group is left idle for 2 s, in which the limit is 100 messages in all.

In the last stage, some runs end with one node that receives nothing but a RequestVote that it has refused, every 50 ms.

    election timer          The refusals do not keep that node from starting an election. A node may restart its
                            election timer when its term rises, but not merely because it was asked for a vote.

THE RULES

- The design is yours. A new leader may append a no-op entry, and may send entries singly or in batches, immediately
  or with the next heartbeat. You may add fields to the messages, for example to skip back over a whole term.
- Keep all state in the attributes of your node. Do not change global variables, class variables or default arguments,
  because all nodes would share them. Take random numbers from the functions of `random`, which the marker seeds.
- Import only the standard library. One call may run 10,000 lines and send 200 messages.

If a property breaks, the marker prints a short run that breaks it, and saves that run for a browser. There, `2:a` is an
entry of term 2 with the command "a", and `2:-` is a no-op. What you `print` appears only in the steps of that run. The
marker tries the same few thousand runs every time, so a pass is good evidence, but no proof. If it can tell at
which step a node went wrong, it marks that step as WRONG.
"""

from typing import Any, Literal, NamedTuple, Protocol


class Entry(NamedTuple):
    """Do not change this class."""

    term: int
    # None makes the entry a no-op.
    command: str | None


# The messages lack the paper's candidateId and leaderId, because `receive` is told the sender. A field that you add
# must hold an int, a bool, a str or None.


class RequestVote(NamedTuple):
    term: int
    last_log_index: int
    last_log_term: int


class RequestVoteResponse(NamedTuple):
    term: int
    vote_granted: bool


class AppendEntries(NamedTuple):
    term: int
    prev_log_index: int
    prev_log_term: int
    entries: tuple[Entry, ...]
    leader_commit: int


class AppendEntriesResponse(NamedTuple):
    term: int
    success: bool
    # Unlike the paper's RPCs, a response does not come with its request. So after a success, this field tells the
    # leader up to which index the follower's log is now known to match. After a rejection, use it as you like.
    match_index: int


Message = RequestVote | RequestVoteResponse | AppendEntries | AppendEntriesResponse


class Host(Protocol):
    """The machine on which a node runs. The marker provides it."""

    def send(self, recipient: str, message: Message) -> None:
        """Sends a message to a peer. It leaves when your method returns, so after everything that you store."""

    def set_timer(self, name: str, delay_ms: float) -> None:
        """Calls `on_timer(name)` once, after at least 10 ms. Replaces a running timer of the same name."""

    def cancel_timer(self, name: str) -> None:
        """Stops the timer, if it is running. A crash stops all timers."""

    def store(self, **values: Any) -> None:
        """Writes a copy of each value to the disk, as in `store(current_term=3)`. Other names keep their values.

        A value is None, a number, a str or an Entry, or a list, tuple, set or dict of values.
        """

    def apply(self, index: int, entry: Entry) -> None:
        """Passes a committed entry to the state machine. Pass no-ops too."""


class Node:
    def __init__(self, name: str, peers: tuple[str, ...], stored: dict[str, Any], host: Host) -> None:
        """`peers` names the other nodes. `stored` is a copy of the disk, and is empty at the first start."""
        self.name = name
        self.peers = peers
        self.host = host
        # The marker reads these five attributes after every call. They may be properties.
        self.role: Literal["follower", "candidate", "leader"] = "follower"
        self.current_term = 0
        self.voted_for: str | None = None
        # Indexes start at 1, so entry i is log[i - 1]. Index 0 and term 0 stand for the start of the log.
        self.log: list[Entry] = []
        self.commit_index = 0
        # Add your own attributes, read what you have stored, and set the first timer.
        raise NotImplementedError

    def on_timer(self, name: str) -> None:
        """Handles a timer that this node has set."""
        raise NotImplementedError

    def receive(self, sender: str, message: Message) -> None:
        """Handles a message from a peer."""
        raise NotImplementedError

    def propose(self, command: str) -> None:
        """Handles a client's command. The marker calls this only while `role` is "leader"."""
        raise NotImplementedError
