"""A solution of assignments/raft_rules.py."""


def grants_vote(voted_for, log, candidate, last_index, last_term):
    own_term = log[-1] if log else 0
    return voted_for in (None, candidate) and (last_term, last_index) >= (own_term, len(log))


def new_commit_index(term, log, stored, commit_index):
    index = sorted(stored, reverse=True)[len(stored) // 2]
    return index if index > commit_index and log[index - 1] == term else commit_index
