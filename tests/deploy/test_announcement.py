"""The frontend's container says where the shop is, once it is ready."""

import os
import subprocess
from pathlib import Path

import pytest

from deploy.compose_file import ROOT, read_compose
from lab.live_shop import CLOSED


def announce(folder: Path, *, failures: int = 0, **settings: str) -> list[str]:
    """Returns the lines of the script. The first `failures` probes fail, and the file `probes` lists them all."""
    probe = f'echo "$*" >>probes; [ $(wc -l <probes) -gt {failures} ]'
    for name, script in {"probe.sh": probe, "sleep": ""}.items():
        (folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / name).chmod(0o755)
    environment = {
        "PATH": f"{folder}:{os.environ['PATH']}",
        "PAGE_ADDRESS": "8080",
        "BACK_OFFICE_URL": "http://localhost:8083",
        **settings,
    }
    return subprocess.check_output([ROOT / "docker/announce.sh"], cwd=folder, env=environment, text=True).splitlines()


@pytest.mark.parametrize(
    ("published", "shop_url", "shown"),
    [
        ("127.0.0.1:8080", "", "http://localhost:8080"),
        ("8080", "", "http://localhost:8080"),
        ("0.0.0.0:9000", "", "http://localhost:9000"),
        ("[::]:9000", "", "http://localhost:9000"),
        ("127.0.0.2:9000", "", "http://127.0.0.2:9000"),
        ("127.0.0.1:8080", "https://shop.example", "https://shop.example"),
    ],
)
def test_the_address_is_printed_once_the_shop_is_ready(
    tmp_path: Path, published: str, shop_url: str, shown: str
) -> None:
    lines = announce(tmp_path, failures=2, PAGE_ADDRESS=published, SHOP_URL=shop_url)
    assert lines[0] == f"The shop is ready: open {shown}"
    assert (tmp_path / "probes").read_text().splitlines() == [*["5000 /readyz orchestrator"] * 3, "80 /"]


def test_a_long_wait_is_explained_once(tmp_path: Path) -> None:
    waiting, ready, *_ = announce(tmp_path, failures=40)
    assert waiting.startswith("Waiting for the other services. `docker compose up` starts them all")
    assert ready.startswith("The shop is ready")


def test_the_labs_link_is_printed_if_it_works(tmp_path: Path) -> None:
    (tmp_path / "link").write_text("http://localhost:9082/token/")
    assert announce(tmp_path, LAB_LINK_PATH="link")[1] == "Lab, to watch an election: http://localhost:9082/token/"
    assert (tmp_path / "probes").read_text().splitlines()[-1] == "9082 /token/ lab"


def test_a_live_shop_says_that_it_has_no_lab(tmp_path: Path) -> None:
    (tmp_path / "link").write_text(CLOSED)
    assert announce(tmp_path, LAB_LINK_PATH="link")[1] == CLOSED


def test_a_lab_that_does_not_start_does_not_hold_back_the_shops_address(tmp_path: Path) -> None:
    ready, back_office, lab = announce(tmp_path, LAB_LINK_PATH="link")
    assert ready.startswith("The shop is ready")
    assert back_office.startswith("Back office")
    assert lab.startswith("The lab does not respond yet. `docker compose logs lab`")


@pytest.mark.parametrize(("log_format", "is_named"), [("json", True), ("text", False)])
def test_the_text_format_is_named_unless_it_is_in_use(tmp_path: Path, log_format: str, is_named: bool) -> None:
    assert ("LOG_FORMAT=text" in announce(tmp_path, LOG_FORMAT=log_format)[-1]) == is_named


def test_a_missing_model_is_reported(tmp_path: Path) -> None:
    assert "model" not in str(announce(tmp_path, MODEL_MISSING_PATH="missing"))
    (tmp_path / "missing").touch()
    assert "search matches only words" in announce(tmp_path, MODEL_MISSING_PATH="missing")[-1]


def test_swarm_gets_no_advice_that_is_meant_for_compose() -> None:
    assert "PAGE_ADDRESS" not in read_compose()["services"]["frontend"]["environment"]
