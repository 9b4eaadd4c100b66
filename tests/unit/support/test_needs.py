"""A test with a missing prerequisite is skipped, unless MUST_RUN lists that prerequisite."""

from collections.abc import Set as AbstractSet

import pytest

from tests.support import needs as module
from tests.support.needs import needs, skip_without


@pytest.mark.parametrize(
    ("must_run", "is_there", "skipped"),
    [({"other"}, False, True), ({"other"}, True, False), ({"this"}, False, False), ({"this"}, True, False)],
)
def test_a_prerequisite_in_must_run_is_never_skipped(
    monkeypatch: pytest.MonkeyPatch, must_run: AbstractSet[str], is_there: bool, skipped: bool
) -> None:
    monkeypatch.setattr(module, "_MUST_RUN", must_run)
    assert needs("this", is_there=is_there, otherwise="no this").args == (skipped,)


def test_a_missing_prerequisite_in_must_run_fails_the_test(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "_MUST_RUN", {"this"})
    with pytest.raises(pytest.fail.Exception, match="no this"):
        skip_without("this", "no this")
    with pytest.raises(pytest.skip.Exception, match="no other"):
        skip_without("other", "no other")
