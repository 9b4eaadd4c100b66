"""The authority's rounds, with a moved clock and Secrets in memory. test_kubernetes_authority.py has a real server."""

import subprocess
import sys
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import yaml
from cryptography import x509

from deploy.compose_file import ROOT, processes
from deploy.kubernetes.certificates import TLS_SECRETS, owner
from deploy.kubernetes.renewal import CA_SECRET, Renewer
from deploy.kubernetes.secret_store import ApiError, Secret, SecretChangedError
from deploy.kubernetes.secrets import secrets
from deploy.secret_files import SecretFiles
from tests.deploy.certificate_secrets import Secrets, assert_all_trust_each_other, certificates, issuers
from utils.config import ConfigError
from utils.identity.authority import Authorities
from utils.runtime import portability

HOUR, DAY = timedelta(hours=1), timedelta(days=1)


class Cluster:
    """Has the methods of SecretStore."""

    def __init__(self, directory: Path) -> None:
        self.files = SecretFiles(directory)
        self.files.make([])
        self.seed = directory / "authority"
        self.now = datetime.now(UTC)
        self.secrets: Secrets = {}
        self.before_request: Callable[[str, str], None] = lambda *_: None

    def read(self, name: str) -> Secret:
        self.before_request("read", name)
        return Secret(name, self.secrets.setdefault(name, {}), {})

    def replace(self, secret: Secret, data: dict[str, bytes]) -> None:
        self.before_request("replace", secret.name)
        if self.secrets[secret.name] is not secret.data:
            raise SecretChangedError
        self.secrets[secret.name] = data

    def renewer(self, lifetime: timedelta = 30 * DAY) -> Renewer:
        return Renewer(self, self.seed, lifetime=lifetime, overlap=HOUR, now=lambda: self.now)

    def fail_at(self, *request: str) -> None:
        def fail(*made: str) -> None:
            if made == request:
                self.before_request = lambda *_: None
                raise ApiError

        self.before_request = fail

    def before_rotation(self) -> Renewer:
        renewer = self.renewer()
        self.now += 273 * DAY
        renewer.renew()
        self.now += DAY
        return renewer


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    # The authority's temporary directory is in memory.
    monkeypatch.setattr(portability, "sync", lambda _: None)
    return Cluster(tmp_path)


def test_certificates_are_renewed_after_half_their_lifetime_or_when_it_is_shortened(cluster: Cluster) -> None:
    cluster.renewer().renew()
    first = dict(cluster.secrets)
    assert len(certificates(first)) == sum(len(owners) for owners in TLS_SECRETS.values())
    cluster.now += 14 * DAY
    cluster.renewer().renew()
    assert cluster.secrets == first
    cluster.now += 2 * DAY
    for lifetime in (30 * DAY, HOUR):
        cluster.renewer(lifetime).renew()
        ends = {each.not_valid_after_utc for each in certificates(cluster.secrets)}
        assert ends == {(cluster.now + lifetime).replace(microsecond=0)}
    assert_all_trust_each_other(first, cluster.secrets)


def test_a_new_authority_signs_only_after_an_unbroken_overlap_in_every_secret(cluster: Cluster) -> None:
    renewer = cluster.before_rotation()
    crash, outage = ("replace", "payment-tls"), ("read", "db-node-tls")
    for hours, fault, expected in (
        (0, crash, {"1"}),
        (9, None, {"1"}),
        (0.5, outage, {"1"}),
        (9, None, {"1"}),
        (0.9, None, {"1"}),
        (0.2, crash, {"1", "2"}),
        (0, None, {"2"}),
    ):
        before = dict(cluster.secrets)
        cluster.now += hours * HOUR
        if fault:
            cluster.fail_at(*fault)
            with pytest.raises(ApiError):
                renewer.renew()
        else:
            renewer.renew()
        assert issuers(cluster.secrets) == expected
        assert_all_trust_each_other(before, cluster.secrets)
    cluster.now += 92 * DAY
    renewer.renew()
    assert cluster.secrets[CA_SECRET].keys() == {"authority-2.pem", "authority-2.key"}


@pytest.mark.parametrize("paused_at", [("read", "payment-tls"), ("replace", CA_SECRET)], ids=lambda each: each[0])
def test_an_instance_that_was_paused_does_not_undo_a_rotation(cluster: Cluster, paused_at: tuple[str, str]) -> None:
    paused = cluster.before_rotation()
    rotated: Secrets = {}

    def rotate(*request: str) -> None:
        if request == paused_at:
            cluster.before_request = lambda *_: None
            cluster.renewer().renew()
            rotated.update(cluster.secrets)

    cluster.before_request = rotate
    with pytest.raises(SecretChangedError):
        paused.renew()
    assert cluster.secrets == rotated


def test_an_instance_that_began_before_a_rotation_was_due_does_not_undo_it(cluster: Cluster) -> None:
    cluster.before_rotation()
    late = Renewer(cluster, cluster.seed, lifetime=30 * DAY, overlap=HOUR, now=lambda: cluster.now - DAY)
    rotated: Secrets = {}

    def rotate(_: str, name: str) -> None:
        if name in TLS_SECRETS:
            cluster.before_request = lambda *_: None
            cluster.renewer().renew()
            rotated.update(cluster.secrets)

    cluster.before_request = rotate
    late.renew()
    assert cluster.secrets == rotated


def test_the_secrets_command_changes_no_certificate_even_with_another_authority(cluster: Cluster) -> None:
    cluster.renewer().renew()
    before = dict(cluster.secrets)
    for path in cluster.files.authority():
        path.unlink()
    with pytest.raises(ConfigError, match="has no certificate authority"):
        Renewer(Cluster(cluster.seed / "other"), cluster.seed, lifetime=DAY, overlap=HOUR).renew()
    cluster.files.make([])
    assert not secrets(cluster.files).keys() & before.keys()
    cluster.renewer().renew()
    assert cluster.secrets == before

    # This is how a stolen key is replaced. Both CAs have the same name.
    del cluster.secrets[CA_SECRET]
    cluster.renewer().renew()
    assert not set(certificates(before)) & set(certificates(cluster.secrets))
    assert_all_trust_each_other(cluster.secrets)


def test_certificates_that_were_issued_outside_the_cluster_work_during_the_upgrade(cluster: Cluster) -> None:
    (process,) = (each for each in processes() if each.module == "fraud_detection")
    cluster.files.make([owner(process.module, process.node_id)])
    released = {"fraud-detection-tls": {path.name: path.read_bytes() for path in cluster.files.tls(process.node_id)}}
    # The directory has since begun a rotation that the pods have not seen.
    Authorities(cluster.seed).replace()
    cluster.now += 40 * DAY
    cluster.secrets.update(released)
    cluster.renewer().renew()
    assert_all_trust_each_other(released, cluster.secrets)
    assert "fraud-detection-1.fraud-detection" in TLS_SECRETS["fraud-detection-tls"][""].hosts


def test_the_role_names_exactly_the_secrets_that_the_authority_writes() -> None:
    objects = yaml.safe_load_all((ROOT / "deploy/kubernetes/base/authority.yaml").read_text())
    ((rule,),) = (found["rules"] for found in objects if found["kind"] == "Role")
    assert set(rule["resourceNames"]) == {CA_SECRET, *TLS_SECRETS}


def test_the_authority_needs_no_compose_file() -> None:
    code = "import sys, deploy.kubernetes.authority; sys.exit('deploy.compose_file' in sys.modules)"
    subprocess.run([sys.executable, "-c", code], cwd=ROOT, check=True)


def test_a_round_with_the_right_time_replaces_what_a_clock_that_ran_ahead_has_left(cluster: Cluster) -> None:
    renewer = cluster.renewer()
    for days in (400, -400):
        cluster.now += days * DAY
        renewer.renew()
    authority = x509.load_pem_x509_certificate(cluster.secrets[CA_SECRET]["authority-3.pem"])
    assert issuers(cluster.secrets) == {"3"}
    for certificate in (authority, *certificates(cluster.secrets)):
        assert certificate.not_valid_before_utc < cluster.now < certificate.not_valid_after_utc
    assert_all_trust_each_other(cluster.secrets)


def test_an_overlap_that_began_in_the_future_begins_again(cluster: Cluster) -> None:
    cluster.before_rotation().renew()
    renewer = cluster.renewer()
    for step in (50 * DAY, -50 * DAY, 2 * HOUR):
        cluster.now += step
        renewer.renew()
    assert issuers(cluster.secrets) == {"2"}
