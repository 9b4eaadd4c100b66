"""Typical mistakes, many of them from Jon Gjengset's "Students' Guide to Raft". Each is an edit of a solution."""

from pathlib import Path
from typing import NamedTuple

SOLUTIONS = Path(__file__).with_name("solutions")


def write_solution(directory: Path, edits: dict[str, str], solution: str = "plain") -> Path:
    source = (SOLUTIONS / f"{solution}.py").read_text()
    for old, new in edits.items():
        assert source.count(old) == 1, old
        source = source.replace(old, new)
    path = directory / "mine.py"
    path.write_text(source)
    return path


class Mistake(NamedTuple):
    """`stage` is a stage that must fail, and `breaks` a property that it must report."""

    stage: str
    breaks: str
    edits: dict[str, str]
    solution: str = "plain"

    def write(self, directory: Path) -> Path:
        return write_solution(directory, self.edits, self.solution)


_UP_TO_DATE = "(request.last_log_term, request.last_log_index) >= (own_term, own_index)"
_STEP_DOWN = 'if self.role == "leader":\n            self.reset_election_timer()'
_CONSISTENT = "if previous > len(self.log) or self.term_at(previous) != request.prev_log_term:"
_STALE_REQUEST = "if request.term < self.current_term:"
_EACH_ENTRY = "for index, entry in enumerate(request.entries, start=previous + 1):"
_CONFLICT = "if index > len(self.log) or self.term_at(index) != entry.term:"
_REPLACE = "self.log[index - 1 :] = [entry]"
_MATCH = "max(self.match_index[peer], response.match_index)"
_NEW_MATCH = "self.match_index = dict.fromkeys(self.peers, 0)"
_FOLLOW = "self.commit(min(request.leader_commit, last_new))"
_OWN_TERM = "if self.term_at(index) == self.current_term:"
_APPEND = "self.log.append(Entry(self.current_term, command))"
_GRANTS = "if grants:"
_RESET = "self.reset_election_timer()"
_SAFETY = "state machine safety"

MISTAKES = {
    # Elections.
    "votes_twice": Mistake("elections", "election safety", {"self.voted_for in (None, candidate) and ": ""}),
    "counts_votes_of_older_terms": Mistake(
        "elections", "election safety", {"response.term == self.current_term and ": ""}
    ),
    "keeps_the_votes_of_its_last_election": Mistake(
        "elections", "election safety", {"self.votes = {self.name}": "self.votes.add(self.name)"}
    ),
    "counts_votes_after_stepping_down": Mistake(
        "unreliable",
        "election safety",
        {'self.role == "candidate" and response.term == self.current_term': "self.votes"},
    ),
    "takes_half_for_a_majority": Mistake(
        "elections", "election safety", {"(len(peers) + 1) // 2 + 1": "len(peers) // 2 + 1"}
    ),
    "forgets_its_vote_at_a_heartbeat": Mistake(
        "elections",
        "election safety",
        {'return\n        self.role = "follower"': 'return\n        self.role, self.voted_for = "follower", None'},
    ),
    "stays_leader_in_a_higher_term": Mistake(
        "elections", "election safety", {'= "follower", term, None': "= self.role, term, None"}
    ),
    "keeps_its_vote_in_a_new_term": Mistake(
        "elections", "leader election", {'"follower", term, None': '"follower", term, self.voted_for'}
    ),
    "has_a_fixed_timeout": Mistake("elections", "leader election", {"random.randint(150, 300)": "200"}),
    "has_no_timer_after_stepping_down": Mistake("replication", "leader election", {_STEP_DOWN: "pass"}),
    "cannot_win_alone": Mistake(
        "elections", "leader election", {"len(self.log))))\n        self.count_votes()": "len(self.log))))"}
    ),
    "times_out_as_leader": Mistake("elections", "stable leader", {'self.host.cancel_timer("election")': "pass"}),
    "sends_heartbeats_too_rarely": Mistake("elections", "stable leader", {"HEARTBEAT_MS = 50": "HEARTBEAT_MS = 200"}),
    "answers_every_response": Mistake(
        "elections",
        "economy",
        {"index()\n        elif": "index()\n            self.replicate(peer)\n        elif"},
    ),
    # Replication.
    "votes_for_any_log": Mistake("replication", "leader completeness", {_UP_TO_DATE: "True"}),
    "compares_only_lengths": Mistake(
        "replication", "leader completeness", {_UP_TO_DATE: "request.last_log_index >= own_index"}
    ),
    "compares_only_terms": Mistake(
        "replication", "leader completeness", {_UP_TO_DATE: "request.last_log_term >= own_term"}
    ),
    "accepts_a_longer_log_of_an_older_term": Mistake(
        "replication",
        "leader completeness",
        {_UP_TO_DATE: "request.last_log_term > own_term or request.last_log_index >= own_index"},
    ),
    "needs_a_log_that_is_both_newer_and_longer": Mistake(
        "replication",
        "leader election",
        {_UP_TO_DATE: "request.last_log_term >= own_term and request.last_log_index >= own_index"},
    ),
    "commits_older_terms_by_counting": Mistake("replication", "leader completeness", {_OWN_TERM: "if True:"}),
    "commits_older_terms_despite_a_no_op": Mistake(
        "replication", "leader completeness", {" and self.entries[index].term == self.current_term": ""}, "pipelined"
    ),
    "skips_the_check_for_heartbeats": Mistake(
        "replication", "no exception", {_CONSISTENT: f"if request.entries and ({_CONSISTENT[3:-1]}):"}
    ),
    "ignores_prev_log_term": Mistake("replication", "log matching", {_CONSISTENT: "if previous > len(self.log):"}),
    "follows_a_leader_of_an_older_term": Mistake("replication", "durable commit", {_STALE_REQUEST: "if False:"}),
    "keeps_conflicting_entries": Mistake("replication", "durable commit", {_CONFLICT: "if index > len(self.log):"}),
    "keeps_the_entries_after_a_conflict": Mistake(
        "replication", "log matching", {_REPLACE: "self.log[index - 1 : index] = [entry]"}
    ),
    "appends_entries_twice": Mistake(
        "replication", "log matching", {_CONFLICT: "if True:", _REPLACE: "self.log.append(entry)"}
    ),
    "commits_beyond_the_last_new_entry": Mistake(
        "replication",
        _SAFETY,
        {"min(request.leader_commit, end - 1)": "min(request.leader_commit, len(self.entries) - 1)"},
        "pipelined",
    ),
    "takes_its_own_length_for_match_index": Mistake("replication", "durable commit", {_MATCH: "len(self.log)"}),
    "reports_its_whole_log_as_matching": Mistake(
        "replication", "no exception", {"True, last_new)": "True, len(self.log))"}
    ),
    "keeps_match_index_from_an_earlier_term": Mistake(
        "replication",
        "durable commit",
        {_NEW_MATCH: "self.match_index = self.match_index or dict.fromkeys(self.peers, 0)"},
    ),
    "trusts_responses_of_older_terms": Mistake(
        "replication", "durable commit", {" or response.term != self.current_term": ""}
    ),
    "waits_for_all_nodes": Mistake("replication", "progress", {"[self.majority - 1]": "[-1]"}),
    "never_backs_up": Mistake(
        "replication", "progress", {"self.next_index[peer] -= 1\n            self.replicate(peer)": "pass"}
    ),
    "applies_only_as_leader": Mistake("replication", "progress", {_FOLLOW: "pass"}),
    "applies_one_entry_per_commit": Mistake(
        "replication", _SAFETY, {"self.last_applied += 1": "self.last_applied = self.commit_index"}
    ),
    "drops_uncommitted_entries_for_a_new_command": Mistake(
        "replication", "leader append-only", {_APPEND: f"del self.log[self.commit_index :]\n        {_APPEND}"}
    ),
    "appends_a_command_twice": Mistake("replication", "validity", {_APPEND: f"{_APPEND}\n        {_APPEND}"}),
    "changes_a_command": Mistake("replication", "validity", {_APPEND: _APPEND.replace("command", "command.upper()")}),
    "ignores_commands": Mistake("replication", "progress", {_APPEND: "pass"}),
    # Persistence.
    "does_not_store_its_vote": Mistake("persistence", "persistence", {"self.host.store(voted_for=candidate)": "pass"}),
    "does_not_read_its_vote": Mistake("persistence", "persistence", {'stored.get("voted_for")': "None"}),
    "does_not_store_a_higher_term": Mistake(
        "persistence", "persistence", {"self.host.store(current_term=term, voted_for=None)": "pass"}
    ),
    "does_not_store_its_own_vote": Mistake("persistence", "persistence", {", voted_for=self.name)": ")"}),
    "does_not_store_as_follower": Mistake(
        "persistence", "persistence", {f"{_REPLACE}\n                self.host.store(log=self.log)": _REPLACE}
    ),
    "does_not_store_as_leader": Mistake(
        "persistence", "durable commit", {"command))\n        self.host.store(log=self.log)": "command))"}
    ),
    # An unreliable network.
    "truncates_after_prev_log_index": Mistake(
        "unreliable", "durable commit", {_EACH_ENTRY: f"del self.log[previous:]\n        {_EACH_ENTRY}"}
    ),
    "counts_a_vote_twice": Mistake(
        "unreliable",
        "election safety",
        {"self.votes = {self.name}": "self.votes = [self.name]", "self.votes.add(": "self.votes.append("},
    ),
    "backs_up_at_every_rejection": Mistake(
        "unreliable", "no exception", {"elif self.next_index[peer] > self.match_index[peer] + 1:": "else:"}
    ),
    "resets_its_timer_at_every_refusal": Mistake(
        "unreliable", "election timer", {_GRANTS: f"{_RESET}\n        {_GRANTS}"}
    ),
    "resets_its_timer_before_comparing_the_logs": Mistake(
        "unreliable",
        "election timer",
        {_GRANTS: f"if request.term == self.current_term and not self.voted_for: {_RESET}\n        {_GRANTS}"},
    ),
    "resets_its_ticks_at_a_refusal": Mistake(
        "unreliable",
        "election timer",
        {"RequestVote) -> bool:": "RequestVote) -> bool:\n        self.become(self.state)"},
        "pipelined",
    ),
    "resets_its_timer_for_a_deposed_leader": Mistake(
        "unreliable", "leader election", {_STALE_REQUEST: f"self.reset_election_timer()\n        {_STALE_REQUEST}"}
    ),
}
