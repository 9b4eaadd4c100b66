"""Newer Linux kernels refuse an ordinary user's filter on a TCP socket."""

import errno
import os
import socket
from unittest import mock

import pytest

from lab.faults.fault import Fault, FaultKind, check


@pytest.mark.skipif(not hasattr(os, "pidfd_open"), reason="partitions are unavailable for another reason")
def test_the_lab_explains_a_partition_that_the_kernel_would_refuse(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(socket.socket, "setsockopt", mock.Mock(side_effect=OSError(errno.EPERM, "not permitted")))
    with pytest.raises(ValueError, match=r"unavailable: .* CAP_NET_ADMIN"):
        check(Fault(FaultKind.PARTITION, "db-node1", 30))
