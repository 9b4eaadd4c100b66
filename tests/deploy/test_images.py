"""The images are built while other tests run, so that the container tests need not wait for the build."""

import pytest

from tests.deploy.compose.compose import Compose, docker, docker_is_there
from tests.support.needs import skip_without

pytestmark = [pytest.mark.slow, pytest.mark.timeout(4_800)]


def test_every_service_has_its_image() -> None:
    if not docker_is_there():
        skip_without("docker", "no Docker engine answers here")
    compose = Compose("--profile", "chaos")
    try:
        compose.build()
    finally:
        compose.remove_everything()
    for image in ("services", "suggestions", "postgres", "frontend"):
        assert docker("image", "inspect", f"bookstore-{image}")
