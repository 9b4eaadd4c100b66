import os

import pytest

# Limit OpenBLAS's threads before numpy is imported. On a busy machine, one thread per core is ten times slower.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")


@pytest.fixture
def without_fillers(monkeypatch: pytest.MonkeyPatch) -> None:
    """Lists have only the related books, because an order's suggestions do not say which those are."""
    monkeypatch.setattr("suggestions.shortlist.fillers", lambda *_, **__: ())
