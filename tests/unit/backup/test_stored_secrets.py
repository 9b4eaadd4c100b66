"""The secrets that the owner has stored neither prevent a restore nor are lost in one."""

from pathlib import Path
from unittest import mock

import pytest

from bookstore.backup.target import Target
from bookstore.launcher import postgres
from bookstore.launcher.owner_secrets import STRIPE_SECRET_KEY
from bookstore.launcher.postgres_programs import PostgresError
from bookstore.launcher.system import POSTGRES, secret
from bookstore.shop.errors import RefusedError, UnavailableError


def test_a_stored_key_allows_a_restore_and_survives_its_failure(tmp_path: Path) -> None:
    def fail(directory: Path, _: int) -> None:
        secret(directory, POSTGRES)
        raise PostgresError("it is not installed")

    STRIPE_SECRET_KEY.store(tmp_path, "sk_test_1")
    with mock.patch.object(postgres, "prepare", fail), pytest.raises(UnavailableError), Target(tmp_path).claimed("on"):
        pass
    assert [path.name for path in (tmp_path / "secrets").iterdir()] == ["stripe_secret_key"]
    secret(tmp_path, "order_id_key")
    with pytest.raises(RefusedError, match="order_id_key exists"), Target(tmp_path).claimed("on"):
        pass
