"""The images are built while other tests run, so that the container tests need not wait for the build."""

import subprocess
from pathlib import Path

import pytest

from deploy import sbom
from deploy.caddy import VERSION
from tests.support.compose import BUILD_TIMEOUT_S, ROOT, Compose, docker, docker_is_there
from tests.support.needs import skip_without

pytestmark = [pytest.mark.not_in_ci, pytest.mark.slow, pytest.mark.timeout(4_800)]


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


# Stands in for Caddy's own image, whose program also has this path and this file capability. Debian's version is older.
OTHER_CADDY = """
FROM debian:trixie-slim
RUN apt-get update && apt-get install --yes --no-install-recommends caddy libcap2-bin
RUN setcap cap_net_bind_service=+ep /usr/bin/caddy
"""


def test_caddy_can_come_from_another_image(tmp_path: Path) -> None:
    if not docker_is_there():
        skip_without("docker", "no Docker engine answers here")
    other, ours = "bookstore-test-other-caddy", "bookstore-test-caddy"
    (tmp_path / "Dockerfile").write_text(OTHER_CADDY)
    (tmp_path / "image.yaml").write_text(f"services: {{caddy: {{image: {ours}}}}}")
    compose = Compose("--file", "docker/https.yaml", "--file", str(tmp_path / "image.yaml"))
    settings = {"CADDY_IMAGE": other, "SHOP_DOMAIN": "shop.localhost"}
    subprocess.run(["bash", "docker/base-image.sh"], cwd=ROOT, check=True)
    docker("build", "--tag", other, str(tmp_path))
    compose("build", "caddy", settings=settings, timeout_s=BUILD_TIMEOUT_S)

    version = docker("run", "--rm", "--network=none", other, "caddy", "version")
    assert VERSION not in version
    assert docker("run", "--rm", "--network=none", "--cap-drop=ALL", ours, "caddy", "version") == version
    assert sbom._caddy(ours)[1] == version.split()[0]
