"""The frontend's container says where the shop is, once it is ready."""

import os
import subprocess
from pathlib import Path

import pytest

from deploy.compose_file import ROOT, read_compose

# The first two probes fail.
PROBE = 'echo "$*" >>probes; [ $(wc -l <probes) -gt 2 ]'


@pytest.mark.parametrize(
    ("published", "shop_url", "shown"),
    [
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
    for name, script in {"probe.sh": PROBE, "sleep": ""}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    environment = {
        "PATH": f"{tmp_path}:{os.environ['PATH']}",
        "PAGE_ADDRESS": published,
        "SHOP_URL": shop_url,
        "BACK_OFFICE_URL": "http://localhost:8083",
    }
    output = subprocess.check_output([ROOT / "docker/announce.sh"], cwd=tmp_path, env=environment, text=True)
    assert output.splitlines()[0] == f"The shop is ready: open {shown}"
    assert (tmp_path / "probes").read_text().splitlines() == [*["5000 /readyz orchestrator"] * 3, "80 /"]


def test_swarm_gets_no_advice_that_is_meant_for_compose() -> None:
    assert "PAGE_ADDRESS" not in read_compose()["services"]["frontend"]["environment"]
