"""The scripts that run on the operator's machine work with bash 3.2 and the BSD tools of macOS."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from bookstore.launcher.owner_secrets import OWNER_SECRETS, STRIPE_SECRET_KEY
from deploy.compose_file import ROOT
from deploy.secret_files import SecretFiles
from utils.storage.text_key import text_key_of

_BASH_4 = r"\b(mapfile|readarray|coproc)\b|\b(declare|local) -[Agn]\b|\$\{\w+(,|\^)|&>>|\|&"
_GNU_OPTIONS = r"\b(chmod|cp|grep|head|install|mkdir|mv|od|sed|sort|sync|tail|tr)( +-\S+)* +--[a-z]"


@pytest.mark.parametrize("name", ["make-secrets.sh", "rolling-upgrade.sh"])
def test_a_script_needs_neither_bash_4_nor_gnu_options(name: str) -> None:
    lines = (ROOT / "docker" / name).read_text().splitlines()
    assert [line for line in lines if re.search(f"{_BASH_4}|{_GNU_OPTIONS}", line)] == []


def test_secrets_are_made_once_and_granted_read_only(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("GOOGLE_API_KEY_FILE", os.devnull)
    files = SecretFiles(tmp_path)
    files.make([])
    key, _ = files.granted("orchestrator")
    made = key.read_text()
    assert re.fullmatch("[0-9a-f]{64}", made)
    files.make([])
    assert (key.read_text(), key.stat().st_mode & 0o777) == (made, 0o444)


def test_the_queue_gets_a_derived_key_and_the_key_of_the_addresses_only_on_request(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def granted(choice: str, order_id_key: str) -> tuple[str, ...]:
        (tmp_path / "secrets/order_id_key").write_text(order_id_key)
        monkeypatch.setenv("QUEUE_READS_OLD_TEXTS", choice)
        SecretFiles(tmp_path).make([])
        folder = tmp_path / "granted/order_queue"
        return tuple((folder / name).read_text().strip() for name in ("text_key", "old_text_key"))

    (tmp_path / "secrets").mkdir()
    assert granted("", "first") == (text_key_of("first"), "")
    assert granted("on", "first") == (text_key_of("first"), "first")
    assert granted("", "restored") == (text_key_of("restored"), "restored")
    assert granted("off", "restored") == (text_key_of("restored"), "")


def test_lost_secrets_are_restored_from_the_copies_of_the_services(tmp_path: Path) -> None:
    files = SecretFiles(tmp_path)
    files.make([])
    before = {path: path.read_text() for path in (*files.granted("operator"), *files.granted("postgres"))}
    shutil.rmtree(tmp_path / "secrets")
    files.make([])
    assert {path: path.read_text() for path in before} == before


def test_only_payment_gets_stripe_s_key_and_only_the_orchestrator_the_mail_login_also_in_a_new_terminal(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    smtp_url = "smtp://shop:a%20b$c\\n@mail.example.org"
    (tmp_path / "key").write_text("sk_test_1\n")
    monkeypatch.setenv("STRIPE_SECRET_KEY_FILE", str(tmp_path / "key"))
    monkeypatch.setenv("SMTP_URL", smtp_url)
    SecretFiles(tmp_path).make([])
    for name in ("STRIPE_SECRET_KEY_FILE", "STRIPE_SECRET_KEY", "SMTP_URL"):
        monkeypatch.setenv(name, "")
    SecretFiles(tmp_path).make([])
    granted = {f"{path.parent.name}/{path.name}": path.read_text() for path in tmp_path.glob("granted/*/*")}
    assert {name: text for name, text in granted.items() if "sk_test" in text or "smtp:" in text} == {
        "payment/stripe_secret_key": "sk_test_1",
        "orchestrator/smtp_url": smtp_url,
        "back_office/smtp_url": smtp_url,
    }


def secrets_job(directory: Path, *arguments: str, given: str = "", **variables: str) -> tuple[int, str, str]:
    """Runs the script as Compose does. Returns its exit status, its output, and the key that payment gets."""
    (directory / "secrets").mkdir(exist_ok=True)
    environment = {
        "PATH": os.environ["PATH"],
        "PYTHON": sys.executable,
        "BOOKSTORE_IMAGE": "on",
        "SECRETS_DIR": str(directory / "secrets"),
        "GRANTED_DIR": str(directory / "granted"),
        **{f"{name}_FILE": os.devnull for name in OWNER_SECRETS},
        **variables,
    }
    command = ["sh", "docker/make-secrets.sh", *arguments]
    job = subprocess.run(command, cwd=ROOT, env=environment, input=given, capture_output=True, text=True, check=False)
    return job.returncode, job.stdout + job.stderr, (directory / "granted/payment/stripe_secret_key").read_text()


def test_the_job_sets_a_secret_from_standard_input_and_removes_it(tmp_path: Path) -> None:
    status, output, key = secrets_job(tmp_path, "set", "STRIPE_SECRET_KEY", given="sk_live_1\r\n")
    assert (status, key) == (0, "sk_live_1")
    assert "run `docker compose restart payment-service`" in output
    status, _, key = secrets_job(tmp_path, "remove", "STRIPE_SECRET_KEY")
    assert (status, key) == (0, "")


@pytest.mark.parametrize("variable", ["STRIPE_SECRET_KEY", "STRIPE_SECRET_KEY_FILE"])
def test_a_variable_that_differs_stops_the_job_and_replaces_the_stored_key_only_on_request(
    tmp_path: Path, variable: str
) -> None:
    STRIPE_SECRET_KEY.store(tmp_path, "sk_live_1")
    OWNER_SECRETS["SMTP_URL"].store(tmp_path, "off")
    secrets_job(tmp_path)
    # As if it was pasted into .env.
    pasted = '"sk_test_2"\r\n'
    (tmp_path / "key").write_text(pasted)
    variables = {variable: str(tmp_path / "key") if variable.endswith("_FILE") else pasted}
    status, output, key = secrets_job(tmp_path, **variables)
    assert (status, key, STRIPE_SECRET_KEY.path(tmp_path).read_text()) == (1, "sk_live_1", "sk_live_1")
    ways_out = (f"`unset {variable}`", ".env", "`docker compose run --rm secrets set STRIPE_SECRET_KEY`")
    assert all(way_out in output for way_out in ways_out), output
    assert "sk_test_2" not in output
    # Another secret's conflict must not block this way out, or two conflicts could never be resolved.
    other = {"SMTP_URL": "smtp://mail.example.org"}
    assert secrets_job(tmp_path, "set", "STRIPE_SECRET_KEY", given="sk_test_2", **variables, **other)[0] == 0
    assert secrets_job(tmp_path, **variables) == (0, "", "sk_test_2")


@pytest.mark.parametrize(
    ("arguments", "given", "variable", "why"),
    [
        ((), "", "pk_live_2", "is a publishable key"),
        (("set", "STRIPE_SECRET_KEY"), "pk_live_2", "", "is a publishable key"),
        (("set", "STRIPE_SECRET_KEY"), "sk_live_2", "sk_live_1", "would stop the next start"),
        (("remove", "STRIPE_SECRET_KEY"), "", "sk_live_1", "would store it again"),
    ],
)
def test_the_job_refuses_a_bad_value_and_a_change_that_contradicts_a_variable(
    tmp_path: Path, arguments: tuple[str, ...], given: str, variable: str, why: str
) -> None:
    STRIPE_SECRET_KEY.store(tmp_path, "sk_live_1")
    secrets_job(tmp_path)
    status, output, key = secrets_job(tmp_path, *arguments, given=given, STRIPE_SECRET_KEY=variable)
    assert (status, key, STRIPE_SECRET_KEY.path(tmp_path).read_text()) == (1, "sk_live_1", "sk_live_1")
    assert why in output


def test_a_malformed_variable_does_not_stop_a_shop_that_has_no_such_secret(tmp_path: Path) -> None:
    status, output, key = secrets_job(tmp_path, STRIPE_SECRET_KEY="pk_live_2")
    assert (status, key) == (0, "")
    assert "the variable STRIPE_SECRET_KEY is ignored" in output


@pytest.mark.parametrize("variable", ["STRIPE_SECRET_KEY", "EXTERNAL_DATABASE_URL"])
def test_a_variable_that_differs_stops_a_deployment_to_swarm_or_kubernetes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str], variable: str
) -> None:
    monkeypatch.setenv(variable, "sk_live_1")
    SecretFiles(tmp_path).make([])
    monkeypatch.setenv(variable, "sk_test_2")
    with pytest.raises(SystemExit):
        SecretFiles(tmp_path).make([])
    output = capfd.readouterr().err
    assert all(way_out in output for way_out in (f"unset {variable}", str(tmp_path))), output
    assert [path for path in tmp_path.rglob("*") if path.is_file() and "sk_test_2" in path.read_text()] == []


@pytest.mark.parametrize("variable", ["EXTERNAL_DATABASE_URL", "EXTERNAL_DATABASE_URL_FILE"])
def test_the_owner_s_postgresql_stays_in_use_until_its_file_is_deleted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, variable: str
) -> None:
    def granted(name: str) -> dict[str, str]:
        SecretFiles(tmp_path).make([])
        return {path.parent.name: path.read_text().strip() for path in tmp_path.glob(f"granted/*/{name}")}

    url, holders = "postgresql://shop:a$b\\n@a,b/shop?sslmode=verify-full", ("suggestions", "order_queue", "operator")
    (tmp_path / "url").write_text(f"{url}\n")
    (tmp_path / "ca").write_text("certificate\n")
    built_in = granted("database_url")
    monkeypatch.setenv("DATABASE_URL", "postgresql://left-in-the-shell")
    assert granted("database_url") == built_in
    with monkeypatch.context() as patch:
        patch.setenv(variable, str(tmp_path / "url") if variable.endswith("_FILE") else url)
        patch.setenv("DATABASE_CA_FILE", str(tmp_path / "ca"))
        assert granted("database_url") == dict.fromkeys(holders, url)
    assert granted("database_url") == dict.fromkeys(holders, url)
    assert granted("database_ca") == dict.fromkeys(holders, "certificate")
    (tmp_path / "secrets/external_database_url").unlink()
    assert granted("database_url") == built_in
