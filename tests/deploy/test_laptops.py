"""Checks, on any system, that a clone of the repository can work on Windows and macOS."""

import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from packaging.markers import Marker

from deploy.compose_file import ROOT, read_compose, with_defaults


def git(*arguments: str | Path) -> str:
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=True).stdout


def test_a_clone_with_the_defaults_of_windows_has_the_same_bytes(tmp_path: Path) -> None:
    git("clone", "--config", "core.autocrlf=true", ROOT, tmp_path)
    files = git("-C", tmp_path, "ls-files", "--eol").splitlines()
    assert any(file.endswith("docker/make-secrets.sh") for file in files)
    assert [file for file in files if "w/crlf" in file or "w/mixed" in file] == []


def test_no_two_files_differ_only_in_case() -> None:
    files = git("ls-files").splitlines()
    assert len({file.casefold() for file in files}) == len(files)


def test_one_variable_moves_every_published_grpc_port() -> None:
    published = [port for service in read_compose()["services"].values() for port in service.get("ports", ())]
    movable = [port.replace("${GRPC_PORT_PREFIX:-500}", "500") for port in published if "GRPC_PORT_PREFIX" in port]
    usual = {50051, 50052, 50053, 50061, 50062, 50063, 50066, 50067, 50068, 50071, 50072, 50073}
    assert {int(port.split(":")[1]) for port in movable} == usual
    others = {with_defaults(port) for port in published if "GRPC_PORT_PREFIX" not in port}
    assert others == {"127.0.0.1:8080:80", "127.0.0.1:8081:5000"}


def test_every_compiled_package_has_a_wheel_for_the_newest_python() -> None:
    (minor,) = re.findall(r"NEWEST_PYTHON := 3\.(\d+)", (ROOT / "setup.mk").read_text())
    with_wheels, with_usable_wheels = set(), set()
    for package in tomllib.loads((ROOT / "uv.lock").read_text())["package"]:
        for wheel in package.get("wheels", ()):
            with_wheels.add(package["name"])
            if any(tag in wheel["url"] for tag in (f"cp3{minor}", "abi3", "-none-")):
                with_usable_wheels.add(package["name"])
    assert with_wheels == with_usable_wheels


@pytest.mark.parametrize("machine", ["arm64", "x86_64"])
def test_no_locked_package_has_to_be_compiled_on_a_mac(machine: str) -> None:
    mac = {"sys_platform": "darwin", "platform_machine": machine}
    python = f"cp3{sys.version_info.minor}"
    without_a_wheel = set()
    for package in tomllib.loads((ROOT / "uv.lock").read_text())["package"]:
        markers = package.get("resolution-markers")
        if markers and not any(Marker(marker).evaluate(mac) for marker in markers):
            continue
        wheels = [wheel["url"] for wheel in package.get("wheels", ())]
        for_this_python = [url for url in wheels if any(tag in url for tag in (python, "abi3", "-none-"))]
        for_macs = [url for url in for_this_python if "macosx" in url and (machine in url or "universal2" in url)]
        if any("linux" in url for url in for_this_python) and not for_macs and "none-any" not in str(wheels):
            without_a_wheel.add(package["name"])
    assert without_a_wheel == set()
