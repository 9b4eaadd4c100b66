"""A pytest plugin: `pytest --base-url URL` runs the tests that use the `customer` fixture against a running shop.

| the shop | the run |
|---|---|
| is still starting | waits for READY_TIMEOUT_S, and then stops with the shop's own explanation |
| does not respond, or is another program | stops and says so |
| is live, or has no books in stock | stops before it orders anything |
"""

import httpx
import pytest

from tests.support.waiting import eventually

READY_TIMEOUT_S = 30
# Collecting all files would take longer than these tests do.
_FILES = ("tests/e2e/test_smoke.py", "tests/e2e/test_simultaneous_orders.py", "tests/promises/test_promises.py")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--base-url", metavar="URL", help="test the running shop whose REST API is at this address")


def pytest_sessionstart(session: pytest.Session) -> None:
    config = session.config
    if (url := config.getoption("base_url")) is not None:
        if config.getoption("numprocesses", None):
            raise pytest.UsageError("--base-url does not work with -n, because the tests count the shop's stock.")
        check_shop(url)
        if config.args_source is not pytest.Config.ArgsSource.ARGS:
            config.args = [str(config.rootpath / file) for file in _FILES]


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """A parameter replaces the fixture of the same name, so no bookstore starts."""
    if (url := metafunc.config.getoption("base_url")) and "shop_or_url" in metafunc.fixturenames:
        metafunc.parametrize("shop_or_url", [url], ids=[pytest.HIDDEN_PARAM])


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Function]) -> None:
    if config.getoption("base_url"):
        config.hook.pytest_deselected(items=[item for item in items if "shop_or_url" not in item.fixturenames])
        items[:] = [item for item in items if "shop_or_url" in item.fixturenames]


def check_shop(url: str) -> None:
    """Raises UsageError unless a demonstration shop is ready at `url`."""
    try:
        with httpx.Client(base_url=url, timeout=READY_TIMEOUT_S, trust_env=False) as http:
            _wait_until_ready(http)
            if http.get("/shop").json()["live"]:
                raise pytest.UsageError(f"The shop at {url} is live. These tests order only from a demonstration.")
            if not any(book["stock"] for book in http.get("/books?limit=200").json()["books"]):
                raise pytest.UsageError(f"The shop at {url} has no books in stock.")
    except (httpx.HTTPError, httpx.InvalidURL, ValueError, KeyError) as error:
        cause = "it sent an unexpected response" if isinstance(error, ValueError | KeyError) else error
        raise pytest.UsageError(
            f"No shop's REST API responds at {url} ({cause}). "
            "After `make up` or `docker compose up`, it is at http://localhost:8081."
        ) from None


def _wait_until_ready(http: httpx.Client) -> None:
    readiness = {}

    def is_ready() -> bool:
        readiness.update(http.get("/readyz").json())
        return bool(readiness["ready"])

    try:
        eventually(is_ready, "the shop is ready", READY_TIMEOUT_S, pause_s_max=0.5)
    except AssertionError:
        raise pytest.UsageError(f"The shop at {http.base_url} is {readiness['error']['message']}.") from None
