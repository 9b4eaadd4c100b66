"""Typical mistakes. Each is one edit of a solution, with the property that the marker must name."""

from pathlib import Path
from typing import NamedTuple

SOLUTIONS = Path(__file__).with_name("solutions")


class Mistake(NamedTuple):
    assignment: str
    right: str
    wrong: str
    breaks: str

    def write(self, directory: Path) -> Path:
        source = (SOLUTIONS / f"{self.assignment}.py").read_text()
        assert source.count(self.right) == 1
        path = directory / "mine.py"
        path.write_text(source.replace(self.right, self.wrong))
        return path


def _mistakes(assignment: str, **edits: tuple[str, str, str]) -> dict[str, Mistake]:
    return {name: Mistake(assignment, *edit) for name, edit in edits.items()}


_MAXIMUM = "max(own.get(name, 0), received.get(name, 0))"
_AHEAD = "is_ahead = any(count > y.get(name, 0) for name, count in x.items())"
_UP_TO_DATE = "(last_term, last_index) >= (own_term, len(log))"
_MAJORITY = "sorted(stored, reverse=True)[len(stored) // 2]"
_IS_HIGHER = 'if attempt > self.disk["attempt"] and self.disk["phase"] != "committed":'
_VOTE = 'attempt == self.disk["attempt"] and self.disk["phase"] != "aborted"'
_IS_ABORTED = 'if attempt >= self.disk["attempt"] and self.disk["phase"] != "committed":'

MISTAKES = {
    **_mistakes(
        "vector_clocks",
        orders_nothing=("if is_ahead and is_behind:", "if is_ahead or is_behind:", "clock condition"),
        never_counts_beyond_one=("clock.get(process, 0) + 1", "1", "clock condition"),
        ticks_twice=("clock.get(process, 0) + 1", "clock.get(process, 0) + 2", "exact counts"),
        merge_overwrites=(_MAXIMUM, "(own | received)[name]", "clock condition"),
        merge_adds=(_MAXIMUM, "own.get(name, 0) + received.get(name, 0)", "concurrency"),
        merge_skips_new_processes=("in own | received", "in own", "clock condition"),
        compares_sums=(_AHEAD, "is_ahead = sum(x.values()) > sum(y.values())", "concurrency"),
        knows_only_three_names=("in own | received", 'in "ABC"', "specification"),
        compares_counts_as_text=(_MAXIMUM, f"{_MAXIMUM[:-1]}, key=str)", "specification"),
        equal_counts_are_ahead=(_AHEAD, _AHEAD.replace(">", ">="), "identity"),
    ),
    **_mistakes(
        "raft_rules",
        refuses_every_vote=("return voted_for in", "return False and voted_for in", "progress"),
        commits_nothing=("return index if", "return commit_index if", "progress"),
        votes_twice=("voted_for in (None, candidate) and ", "", "election safety"),
        always_votes_with_an_empty_log=(
            "    own_term =",
            "    if not log: return True\n    own_term =",
            "election safety",
        ),
        refuses_a_repeated_request=("voted_for in (None, candidate)", "voted_for is None", "specification"),
        ignores_the_log=(_UP_TO_DATE, "True", "leader completeness"),
        compares_only_terms=(_UP_TO_DATE, "last_term >= own_term", "leader completeness"),
        compares_only_lengths=(_UP_TO_DATE, "last_index >= len(log)", "leader completeness"),
        compares_lengths_first=(_UP_TO_DATE, "(last_index, last_term) >= (len(log), own_term)", "leader completeness"),
        takes_either=(_UP_TO_DATE, "(last_term > own_term or last_index >= len(log))", "leader completeness"),
        needs_both=(_UP_TO_DATE, "last_term >= own_term and last_index >= len(log)", "progress"),
        needs_a_better_log=(_UP_TO_DATE, _UP_TO_DATE.replace(">=", ">"), "progress"),
        commits_alone=(_MAJORITY, "max(stored)", "durable commit"),
        takes_half_for_a_majority=(_MAJORITY, "sorted(stored)[len(stored) // 2]", "durable commit"),
        waits_for_all_but_one=(_MAJORITY, "sorted(stored)[:2][-1]", "specification"),
        commits_only_the_whole_log=("if index > commit_index", "if index == len(log)", "specification"),
        waits_for_all=(_MAJORITY, "min(stored)", "progress"),
        commits_older_terms_by_counting=(" and log[index - 1] == term", "", "leader completeness"),
    ),
    **_mistakes(
        "participant",
        refuses_every_order=("self.resource.hold()", "False", "truthful result"),
        votes_without_holding=("self.resource.hold()", "True", "votes are binding"),
        keeps_its_state_in_memory=("self.disk = disk", "self.disk = {}", "no false acknowledgement"),
        refuses_a_repeated_prepare=(
            _IS_HIGHER,
            f'if attempt == self.disk["attempt"]: return False\n        {_IS_HIGHER}',
            "truthful result",
        ),
        accepts_a_lower_prepare=(_IS_HIGHER, _IS_HIGHER.replace(">", "!="), "atomic"),
        accepts_an_aborted_attempt=(_IS_HIGHER, _IS_HIGHER.replace(">", ">="), "nothing leaks"),
        keeps_the_older_hold=(
            'self.resource.release()\n            self.disk.update(attempt=attempt, phase="prepared"',
            'self.disk.update(attempt=attempt, phase="prepared"',
            "truthful result",
        ),
        commits_twice=('if self.disk["phase"] == "prepared":', "if True:", "charged once"),
        aborts_a_higher_attempt=(_IS_ABORTED, 'if self.disk["phase"] != "committed":', "atomic"),
        aborts_only_what_it_prepared=(
            _IS_ABORTED,
            _IS_ABORTED.replace('!= "committed"', '== "prepared"'),
            "nothing leaks",
        ),
        never_releases=(f"{_IS_ABORTED}\n            self.resource.release()", _IS_ABORTED, "nothing leaks"),
        forgets_its_commit=(
            'self.disk["phase"] = "committed"',
            'self.disk.update(attempt=(0, 0), phase="aborted")',
            "charged once",
        ),
        collects_messages=(
            f"return {_VOTE}",
            f'self.disk["seen"] = self.disk.get("seen", 0) + 1\n        return {_VOTE}',
            "finite state",
        ),
    ),
}
