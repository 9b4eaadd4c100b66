"""Commands name the step that an owner is likely to have missed."""

from pathlib import Path

import pytest

from bookstore.cli import backup, nodes
from bookstore.shop.errors import UnavailableError
from utils.rpc.transport import CLEAR_TEXT, Credentials


@pytest.mark.parametrize(
    ("cause", "credentials", "is_advised"),
    [
        ("Socket closed", CLEAR_TEXT, True),
        ("Socket closed", Credentials(), False),
        ("Connection refused", CLEAR_TEXT, False),
    ],
)
def test_a_call_without_a_certificate_names_tls_dir(
    monkeypatch: pytest.MonkeyPatch, cause: str, credentials: Credentials, is_advised: bool
) -> None:
    monkeypatch.setattr(nodes, "own_credentials", lambda: credentials)
    error = UnavailableError(f"127.0.0.1:1 is unavailable: {cause}", code="unavailable")
    assert ("TLS_DIR" in nodes.error_text(error)) == is_advised


@pytest.mark.parametrize("is_live", [True, False])
def test_the_restore_of_a_live_shop_asks_for_its_secrets(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], is_live: bool
) -> None:
    backup._show_next_steps(tmp_path, is_live=is_live)
    assert (f"{tmp_path} secrets set" in capsys.readouterr().out) == is_live
