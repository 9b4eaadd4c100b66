"""Every variant of the Compose project builds each image once, pulls none of ours, and passes the settings on."""

import dataclasses
import fcntl
import os
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path
from typing import Any

import pytest
import yaml

from deploy.compose_file import ROOT, read_compose, with_defaults
from utils.config import from_environment
from utils.generative_ai.config import GenerativeAiConfig
from utils.source import PACKAGES


def read(file: str) -> dict[str, Any]:
    services: dict[str, Any] = yaml.safe_load((ROOT / file).read_text())["services"]
    return services


# The overrides contribute only the services that they add.
SERVICES = read("docker/etcd.yaml") | read("docker/https.yaml") | read("docker-compose.yaml")
OURS = {name: service for name, service in SERVICES.items() if with_defaults(service["image"]).startswith("bookstore-")}
NODES = [name for name, service in read("docker-compose.yaml").items() if "NODE_ID" in service.get("environment", {})]
SUPERVISED = [name for name in NODES if SERVICES[name]["environment"].get("SUPERVISOR_DIR")]


def images_built_for(name: str) -> set[str]:
    """Returns the images that `docker compose up NAME` builds."""
    service = SERVICES[name]
    images = {service["image"]} if "build" in service else set()
    for dependency in service.get("depends_on", ()):
        images |= images_built_for(dependency)
    return images


def started_before(name: str) -> set[str]:
    dependencies = set(SERVICES[name].get("depends_on", ()))
    return dependencies.union(*map(started_before, dependencies))


def test_the_lab_waits_for_a_ready_shop_so_that_its_port_cannot_keep_the_shop_from_starting() -> None:
    assert "backups" in started_before("lab")
    assert SERVICES["backups"]["depends_on"]["orchestrator"] == {"condition": "service_healthy"}
    # Starting the lab also starts these, so it must not revive a node that the user has killed.
    assert started_before("lab") & {*NODES} == {"orchestrator"}


def test_each_supervisors_volume_is_shared_with_only_the_lab() -> None:
    assert set(NODES) - set(SUPERVISED) == {"back_office"}
    for name in SUPERVISED:
        mounts = {
            (service, volume.split(":")[1])
            for service, settings in SERVICES.items()
            for volume in settings.get("volumes", ())
            if volume.startswith(f"{name}_supervisor:")
        }
        assert mounts == {(name, "/run/supervisor"), ("lab", f"/run/supervisors/{name}")}
        assert any(volume.startswith("live_marker:/run/live") for volume in SERVICES[name]["volumes"])


def test_no_service_obeys_a_lab_on_the_internet_or_in_swarm() -> None:
    override = read("docker/https.yaml")
    assert {override[name]["environment"]["LIVE_MARKER_PATH"] for name in SUPERVISED} == {""}
    assert not re.search("supervisor|live_marker", str(read_compose()["services"]), re.IGNORECASE)


def test_a_shop_on_the_internet_gets_the_maintained_caddy() -> None:
    assert read("docker/https.yaml")["caddy"]["build"]["args"] == {"CADDY_IMAGE": "${CADDY_IMAGE:-caddy:2}"}


def test_each_image_is_built_by_one_service() -> None:
    builders = Counter(service["image"] for service in OURS.values() if "build" in service)
    assert builders == {service["image"]: 1 for service in OURS.values()}


def test_starting_any_single_service_builds_its_image() -> None:
    assert [name for name, service in OURS.items() if service["image"] not in images_built_for(name)] == []


def test_a_second_clone_can_have_its_own_images_and_ports() -> None:
    assert [name for name, service in OURS.items() if not service["image"].startswith("${IMAGE_PREFIX:-")] == []
    assert [port for service in OURS.values() for port in service.get("ports", ()) if "${" not in port] == []


def test_none_of_our_images_is_pulled() -> None:
    assert [name for name, service in OURS.items() if service.get("pull_policy") != "never"] == []


@pytest.mark.parametrize("name", ["frontend", "caddy"])
def test_a_web_server_may_listen_on_port_80_without_privileges(name: str) -> None:
    assert int(SERVICES[name]["sysctls"]["net.ipv4.ip_unprivileged_port_start"]) <= 80


def test_the_log_settings_reach_every_node() -> None:
    for name in (*NODES, "authority"):
        assert SERVICES[name]["environment"]["LOG_FORMAT"] == "${LOG_FORMAT:-json}"
        assert SERVICES[name]["environment"]["LOG_LEVEL"] == "${LOG_LEVEL:-INFO}"


@pytest.mark.parametrize("name", ["fraud_detection", "suggestions"])
def test_the_settings_of_generative_ai_reach_its_callers_and_keep_their_defaults(name: str) -> None:
    environment = SERVICES[name]["environment"]
    fields = dataclasses.fields(GenerativeAiConfig)
    variables = [field.metadata["variable"] for field in fields if not field.metadata["secret"]]
    for variable in variables:
        assert environment[variable].startswith(f"${{{variable}:-")
    defaults = {variable: with_defaults(environment[variable]) for variable in variables}
    assert from_environment(GenerativeAiConfig, defaults) == GenerativeAiConfig()


def test_every_node_reloads_its_source_in_development() -> None:
    development = read("docker/dev.yaml")
    for name in NODES:
        package = SERVICES[name]["command"].removeprefix("python -m ").partition(".")[0]
        assert f"./{package}:/app/{package}:ro,z" in development[name]["volumes"]
        assert development[name]["entrypoint"].split()[-1] == "/app/docker/reload.sh"


def test_every_http_server_gets_the_trusted_proxies() -> None:
    for name in ("frontend", "orchestrator", "back_office"):
        assert SERVICES[name]["environment"].get("TRUSTED_PROXIES") == "${TRUSTED_PROXIES:-}", name


needs_gnu_find = pytest.mark.skipif(sys.platform != "linux", reason="the script needs the container's GNU find")


def watched_by(package: str, source: Path) -> list[str]:
    """Returns the arguments that follow the command when docker/reload.sh starts the reloader."""
    (source / "python").write_text('#!/bin/sh\nshift 3\necho "$@"\n')
    (source / "python").chmod(0o755)
    command = [ROOT / "docker/reload.sh", "python", "-m", package]
    environment = {"PATH": f"{source}:{os.environ['PATH']}"}
    return subprocess.check_output(command, cwd=source, env=environment, text=True).split()


@needs_gnu_find
def test_the_reloader_leaves_out_the_private_bytecode_of_make_up(tmp_path: Path) -> None:
    folders = ["payment", "utils", "bookstore/shop", "bookstore/shop/extensions"]
    for folder in folders:
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "payment/__pycache__").mkdir(mode=0o700)
    assert watched_by("payment", tmp_path) == [*folders, "--non-recursive"]


@needs_gnu_find
@pytest.mark.parametrize("package", sorted(set(PACKAGES) - {"bookstore", "utils"}))
def test_a_service_reloads_with_the_shop_only_if_it_has_an_extension_and_the_shop_exists(
    package: str, tmp_path: Path
) -> None:
    for folder in (package, "utils"):
        (tmp_path / folder).mkdir()
        (tmp_path / folder).chmod(0o755)
    assert watched_by(package, tmp_path) == [package, "utils"]
    (tmp_path / "bookstore/shop").mkdir(parents=True)
    has_extension = (ROOT / "bookstore/shop/extensions" / package).is_dir()
    assert ("bookstore/shop" in watched_by(package, tmp_path)) == has_extension


@pytest.mark.skipif(sys.platform != "linux", reason="the script needs the container's flock")
@pytest.mark.parametrize(("has_locks", "cause"), [(True, "Another PostgreSQL server"), (False, "cannot be locked")])
def test_postgresql_blames_a_second_server_only_if_one_holds_the_lock(
    tmp_path: Path, has_locks: bool, cause: str
) -> None:
    script = (ROOT / "docker/postgres.sh").read_text().replace("/data/", f"{tmp_path}/")
    if not has_locks:
        (tmp_path / "flock").write_text("#!/bin/sh\necho 'flock: 9: No locks available' >&2\nexit 71\n")
        (tmp_path / "flock").chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    with (tmp_path / "server.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        result = subprocess.run(["sh", "-c", script], env=environment, capture_output=True, text=True, check=False)
    assert (result.returncode, cause in result.stderr) == (1, True)


def test_no_running_service_depends_directly_on_the_job_that_a_variable_recreates() -> None:
    """Some versions of Compose stop such a service first. It would stay down if the job then refused the variable."""
    assert [name for name, service in SERVICES.items() if "secrets" in service.get("depends_on", ())] == [
        "certificates"
    ]
