"""The launcher renews the certificates of its processes for as long as it runs."""

import errno
from datetime import timedelta
from pathlib import Path
from unittest.mock import Mock

import pytest

from bookstore.launcher.certificate_issuer import Certificates
from tests.support.waiting import eventually_async
from utils.runtime.tasks import background


@pytest.mark.parametrize("can_print", [True, False])
async def test_a_failed_renewal_is_reported_and_retried(
    can_print: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    full = OSError(errno.ENOSPC, "No space left on device")
    monkeypatch.setattr("utils.identity.authority.CHECK_INTERVAL", timedelta(milliseconds=1))
    monkeypatch.setattr(Certificates, "issue", issue := Mock(side_effect=full))
    monkeypatch.setattr("sys.stderr", Mock(write=(write := Mock(side_effect=None if can_print else full))))
    async with background(Certificates(tmp_path, []).keep_renewing()):
        await eventually_async(lambda: issue.call_count > 2, "the renewal is retried")
    assert "No space left on device" in write.call_args_list[0].args[0]
