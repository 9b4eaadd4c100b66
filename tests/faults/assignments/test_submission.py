"""A student is blamed only for what their own code does."""

import ctypes
import gc
import weakref

from assignments.marking.submission import Submission
from utils.raft.core.configuration import majority_of


class Cycle:
    def __init__(self):
        self.itself = self


def test_a_finalizer_of_unrelated_garbage_does_not_count_as_borrowed_code(tmp_path):
    path = tmp_path / "answer.py"
    path.write_text("def allocate(count):\n    return len(list(map(set, [()] * count)))\n")
    submission = Submission(path, ctypes.c_int())
    gc.collect()
    finalizer = weakref.finalize(Cycle(), majority_of, ["node_1"])
    count = 2 * gc.get_threshold()[0]
    assert submission.call("allocate", count) == count
    assert gc.isenabled()
    gc.collect()
    assert not finalizer.alive
