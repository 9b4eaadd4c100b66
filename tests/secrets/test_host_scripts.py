"""The scripts that run on the operator's machine work with bash 3.2 and the BSD tools of macOS."""

import os
import re
from pathlib import Path

import pytest

from deploy.compose_file import ROOT
from deploy.secret_files import SecretFiles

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


def test_only_payment_gets_stripe_s_key_and_only_the_orchestrator_the_mail_login(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    smtp_url = "smtp://shop:a%20b$c\\n@mail.example.org"
    (tmp_path / "key").write_text("sk_test_1\n")
    monkeypatch.setenv("STRIPE_SECRET_KEY_FILE", str(tmp_path / "key"))
    monkeypatch.setenv("SMTP_URL", smtp_url)
    SecretFiles(tmp_path).make([])
    granted = {f"{path.parent.name}/{path.name}": path.read_text() for path in tmp_path.glob("granted/*/*")}
    assert {name: text for name, text in granted.items() if "sk_test" in text or "smtp:" in text} == {
        "payment/stripe_secret_key": "sk_test_1\n",
        "orchestrator/smtp_url": smtp_url,
    }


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
