"""The health checks of Compose are cheap, and the authority's notices an overdue renewal."""

import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path

import pytest

from deploy.compose_file import ROOT, read_compose
from utils.identity.authority import LIFETIME, Authorities
from utils.identity.distribution import CertificateOwner, distribute


def test_every_service_that_keeps_running_has_a_health_check() -> None:
    services = read_compose()["services"]
    assert {name for name, service in services.items() if "healthcheck" not in service} == {"secrets", "certificates"}


def test_no_health_check_starts_python() -> None:
    for name, service in read_compose(on_etcd=True)["services"].items():
        test = service.get("healthcheck", {}).get("test", [])
        scripts = [ROOT / word for word in test if word.endswith(".sh")]
        commands = [line for script in scripts for line in script.read_text().splitlines() if not line.startswith("#")]
        assert "python" not in " ".join([*test, *commands]), name
        if "8090" in test:
            assert service["environment"]["HEALTH_PORT"] == 8090, name


@pytest.mark.skipif(sys.platform != "linux", reason="the script needs GNU date, as in the image")
@pytest.mark.parametrize(("share_left", "status"), [(0.3, 0), (0.2, 1), (-0.1, 1)])
def test_the_authority_is_unhealthy_once_a_renewal_is_overdue(tmp_path: Path, share_left: float, status: int) -> None:
    issued_at = datetime.now(UTC) - (1 - share_left) * LIFETIME
    authorities = Authorities(tmp_path / "authority", now=lambda: issued_at)
    distribute(authorities, [CertificateOwner.parse("operator/operator")], tmp_path)
    check = subprocess.run([ROOT / "docker/check-certificate.sh", tmp_path / "operator"], check=False)
    assert check.returncode == status
