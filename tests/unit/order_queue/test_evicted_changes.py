from order_queue.completed.evicted_changes import EvictedChanges


def test_the_memory_is_bounded_and_keeps_the_latest_changes_in_any_order_of_eviction() -> None:
    changes = EvictedChanges()
    for index in range(30_000, 0, -1):
        changes.add(str(index), index)
    assert len(changes.indexes) <= 10_000
    assert set(range(25_001, 30_001)) <= set(changes.indexes.values())
