from collections.abc import Iterator

import pytest

from tests.browser.engines import drivers
from tests.browser.engines.phone import Phone
from tests.support.waiting import eventually


@pytest.fixture(scope="module", params=[drivers.firefox, drivers.webkit])
def phone(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Phone]:
    name = request.param.__name__
    with request.param(tmp_path_factory.mktemp(name)) as driver:
        eventually(lambda: driver.execute_script("return innerWidth") == drivers.WIDTH, "the window is a phone's")
        yield Phone(driver, name)
