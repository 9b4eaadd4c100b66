"""gRPC can crash if it gets a new certificate configuration during a handshake, so it gets one only after a renewal."""

from pathlib import Path

import grpc
import pytest

from tests.support.identities import Identities


def test_grpc_gets_a_new_configuration_once_per_renewal(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(grpc, "dynamic_ssl_server_credentials", lambda _initial, fetch, **_: fetch)
    identities = Identities(tmp_path)
    fetch = identities.of("payment/payment-service").server()
    assert [fetch(), fetch()] == [None, None]
    identities.renew()
    assert isinstance(fetch(), grpc.ServerCertificateConfiguration)
    assert fetch() is None
