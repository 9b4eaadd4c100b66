"""Under Compose too, the demonstration's commands show what its page says."""

import pytest

from tests.support import demonstration
from tests.support.compose import Compose, docker_is_there
from tests.support.needs import skip_without

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]


def test_each_scene_shows_what_the_page_quotes(monkeypatch: pytest.MonkeyPatch) -> None:
    if not docker_is_there():
        skip_without("docker", "no Docker engine is available")
    for name, value in demonstration.SETTINGS.items():
        monkeypatch.setenv(name, value)
    with Compose("--profile", "chaos") as compose:
        demonstration.check_scenes(
            demonstration.COMPOSE, lambda script: compose.run_script(script, in_place_of="docker compose -p demo")
        )
