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
    (key,) = files.granted("orchestrator")
    made = key.read_text()
    assert re.fullmatch("[0-9a-f]{64}", made)
    files.make([])
    assert (key.read_text(), key.stat().st_mode & 0o777) == (made, 0o444)
