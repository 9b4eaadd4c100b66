"""A solution of assignments/vector_clocks.py."""


def tick(clock, process):
    return clock | {process: clock.get(process, 0) + 1}


def merge(own, received):
    return {name: max(own.get(name, 0), received.get(name, 0)) for name in own | received}


def compare(x, y):
    is_ahead = any(count > y.get(name, 0) for name, count in x.items())
    is_behind = any(count > x.get(name, 0) for name, count in y.items())
    if is_ahead and is_behind:
        return "concurrent"
    return "after" if is_ahead else "before" if is_behind else "equal"
