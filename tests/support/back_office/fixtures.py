"""The fixtures that the unit tests and the browser tests of the back office share."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.back_office.local_office import LocalOffice, local_office
from tests.support.bookstore.local_executors import LocalExecutors


@pytest.fixture
def office(tmp_path: Path) -> Iterator[LocalOffice]:
    """A back office in which the owner is logged in."""
    with local_office(tmp_path) as office:
        office.log_in()
        yield office


@pytest.fixture
def executors(office: LocalOffice) -> LocalExecutors:
    return LocalExecutors(office.queue, office.database)
