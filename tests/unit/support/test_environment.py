"""Tests, benchmarks and fault runs do not inherit the user's accounts, but downloads keep working."""

import os
import subprocess
import sys
from pathlib import Path
from unittest import mock
from urllib.request import getproxies_environment, proxy_bypass_environment

import pytest

from bookstore.launcher.backups import default_folder
from tests.support.environment import isolate, overrides_for

ROOT = Path(__file__).parents[3]
PROXY = "http://127.0.0.1:3128"


def test_pytest_hides_the_users_variables_and_keeps_switches_and_mirrors(tmp_path: Path) -> None:
    hidden = {
        "GOOGLE_API_KEY",
        "STRIPE_SECRET_KEY_FILE",
        "SMTP_URL",
        "DATABASE_URL",
        "PGHOST",
        "FORCE_COLOR",
        "CLUSTER_NODES",
    }
    kept = {"MUST_RUN", "POSTGRES_BIN", "HF_ENDPOINT", "UV_INDEX_URL", "SSL_CERT_FILE", "DOCKER_HOST"}
    test = tmp_path / "test_it.py"
    test.write_text(f"import os\ndef test_it(): assert set(os.environ) & {hidden | kept} == {kept}")
    options = ("-c", "pyproject.toml", f"--confcutdir={tmp_path}", "-pno:schemathesis", "-pno:cacheprovider")
    environment = os.environ | dict.fromkeys(hidden | kept, "1")
    subprocess.run([sys.executable, "-m", "pytest", *options, test], cwd=ROOT, env=environment, check=True)


@pytest.mark.parametrize("variable", ["TEAMCITY_VERSION", "TEST_RUN_PIPE", "PYDEVD_USE_CYTHON", "COV_CORE_SOURCE"])
def test_ides_debuggers_and_coverage_tools_keep_their_variables(variable: str) -> None:
    with mock.patch.dict(os.environ, {variable: "1"}):
        isolate(also_allowed=())
        assert variable in os.environ


@pytest.mark.parametrize("variable", ["https_proxy", "HTTPS_PROXY"])
def test_downloads_use_the_proxy_and_local_servers_do_not(variable: str) -> None:
    with mock.patch.dict(os.environ, {variable: PROXY, "NO_PROXY": "mirror.example"}, clear=True):
        isolate()
        assert getproxies_environment()["https"] == PROXY
        hosts = ("hub.example", "mirror.example", "localhost:80", "127.0.0.1:80")
        assert [host for host in hosts if not proxy_bypass_environment(host)] == ["hub.example"]


def test_a_benchmark_keeps_the_users_tuning_but_not_their_servers() -> None:
    tuning = {"PAYMENT_CARD_SUCCESS_RATE": "1", "PAYMENT_SEED": "7", "CLUSTER_NODES": "5", "MUTUAL_TLS": "on"}
    with mock.patch.dict(os.environ, tuning, GOOGLE_API_KEY="key", PAYMENT_SERVICE="shop:50053", clear=True):
        isolate()
        assert os.environ == tuning | {"XDG_DATA_HOME": mock.ANY}


def test_default_backups_stay_out_of_the_users_data_folder(tmp_path: Path) -> None:
    with mock.patch.dict(os.environ, HOME=str(tmp_path), XDG_DATA_HOME=str(tmp_path)):
        isolate()
        assert not default_folder(Path("/shop")).is_relative_to(tmp_path)


def test_a_proxy_that_the_user_has_switched_off_stays_off() -> None:
    with mock.patch.dict(os.environ, https_proxy=PROXY, no_proxy="*"):
        isolate()
        assert proxy_bypass_environment("hub.example")


def test_only_allowed_variables_of_composes_env_file_apply(tmp_path: Path) -> None:
    dotenv = tmp_path / ".env"
    assert overrides_for(dotenv) == {}
    dotenv.write_text("# A=b\nGOOGLE_API_KEY=key\n\nexport SMTP_URL = smtp://mail.example\nHF_ENDPOINT=mirror\n")
    assert overrides_for(dotenv) == {"GOOGLE_API_KEY": "", "SMTP_URL": ""}


def test_every_benchmark_and_fault_run_isolates_itself_first() -> None:
    files = [*ROOT.glob("benchmarks/*.py"), *ROOT.glob("benchmarks/*/__main__.py"), *ROOT.glob("tests/*/*/__main__.py")]
    exposed = set()
    for file in files:
        _, is_program, body = file.read_text(encoding="utf-8").partition('if __name__ == "__main__":')
        if is_program and not body.lstrip().startswith("isolate("):
            exposed.add(str(file.relative_to(ROOT)).removesuffix("/__main__.py"))
    # The first is a service of Compose, and the others start no service.
    assert exposed == {
        "benchmarks/load.py",
        "tests/faults/model",
        "tests/support/fake_stripe",
    }
