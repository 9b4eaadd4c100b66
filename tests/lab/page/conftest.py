"""These tests use the sample page of tests/unit/lab/page, but are too slow for `make test`."""

from tests.unit.lab.conftest import lab
from tests.unit.lab.page.conftest import browser, page, trace

__all__ = ["browser", "lab", "page", "trace"]
