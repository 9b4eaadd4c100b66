"""A process that serves HTTP shows its problems only on its own machine."""

from unittest import mock

import httpx
import pytest
from starlette.responses import Response

from utils.api.problem_list import PATH, TIMEOUTS_PATH, with_problem_list, with_timeout_growth
from utils.observe import bugs
from utils.runtime.delays import Growth


@pytest.mark.parametrize(
    ("client", "headers", "status"),
    [("127.0.0.1", {}, 200), ("192.0.2.1", {}, 404), ("127.0.0.1", {"X-Forwarded-For": "192.0.2.1"}, 404)],
)
async def test_a_visitor_cannot_read_the_list(client: str, headers: dict[str, str], status: int) -> None:
    transport = httpx.ASGITransport(with_problem_list(Response(status_code=404)), client=(client, 1))
    async with httpx.AsyncClient(transport=transport) as http:
        assert (await http.get(f"http://shop{PATH}", headers=headers)).status_code == status


async def test_an_exception_that_escapes_from_the_application_joins_the_list() -> None:
    with pytest.raises(KeyError):
        await with_problem_list(mock.AsyncMock(side_effect=KeyError))({"path": "/"}, None, None)
    assert "KeyError" in bugs.problems()[0]


async def test_only_the_launchers_token_reads_the_growth_of_the_timeouts() -> None:
    app = with_timeout_growth(Response(status_code=404), "secret", mock.AsyncMock(return_value=Growth(1.5, "why")))
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://shop") as http:
        assert (await http.get(TIMEOUTS_PATH)).status_code == 404
        response = await http.get(TIMEOUTS_PATH, headers={"launcher-token": "secret"})
    assert response.json() == {"seconds": 1.5, "cause": "why"}


async def test_the_list_has_the_applications_own_problem() -> None:
    app = with_problem_list(Response(status_code=404), problem=lambda: "is misconfigured.")
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app, client=("127.0.0.1", 1))) as http:
        assert "is misconfigured." in (await http.get(f"http://shop{PATH}")).json()
