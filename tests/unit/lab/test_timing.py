import pytest

from lab.timing import until


async def test_waiting_for_a_condition_that_never_holds_times_out() -> None:
    with pytest.raises(TimeoutError):
        await until(lambda: False, timeout_s=0.01)
