"""A private instance of Debian's Postfix on loopback. It delivers to one local mailbox, so no mail leaves."""

import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from bookstore.launcher.ports import reserve_ports

HOST = "127.0.0.1"
USER, PASSWORD = "shop", "s3cret"
RECIPIENT = "ann@example.org"

_MAIN_CF = """\
compatibility_level = 3.6
myhostname = mail.example
queue_directory = {directory}/queue
data_directory = {directory}/data
maillog_file_prefixes = {directory}
maillog_file = {directory}/log
inet_interfaces = {host}
inet_protocols = ipv4
smtpd_peername_lookup = no
default_transport = error
mydestination =
alias_maps =
virtual_mailbox_domains = example.org
virtual_mailbox_base = {directory}/mail
virtual_mailbox_maps = inline:{{{recipient}=inbox/}}
virtual_uid_maps = static:65534
virtual_gid_maps = static:65534
smtpd_relay_restrictions = reject_unauth_destination
smtpd_client_event_limit_exceptions =
smtpd_tls_security_level = may
smtpd_tls_chain_files = {directory}/key.pem, {directory}/certificate.pem
smtpd_tls_auth_only = yes
smtpd_sasl_auth_enable = yes
smtpd_sasl_local_domain = mail.example
cyrus_sasl_config_path = {directory}/config/sasl
"""
_MASTER_CF = """\
{host}:{port} inet n - n - - smtpd
cleanup unix n - n - 0 cleanup
qmgr unix n - n 300 1 qmgr
tlsmgr unix - - n - 1 tlsmgr
rewrite unix - - n - - trivial-rewrite
proxymap unix - - n - - proxymap
virtual unix - n n - - virtual
anvil unix - - n - 1 anvil
postlog unix-dgram n - n - 1 postlogd
"""


@dataclass(frozen=True)
class Postfix:
    directory: Path
    port: int

    @property
    def certificate(self) -> Path:
        """It is self-signed, like the one that Debian installs."""
        return self.directory / "certificate.pem"

    def url(self, password: str = PASSWORD) -> str:
        login = f"{USER}:{password}@" if password else ""
        return f"smtp://{login}{HOST}:{self.port}"

    def delivered(self) -> list[bytes]:
        return [path.read_bytes() for path in self.directory.glob("mail/inbox/new/*")]


@contextmanager
def running_postfix(*settings: str) -> Iterator[Postfix]:
    """`settings` are further lines of main.cf."""
    # Postfix's own user cannot enter pytest's temporary directories.
    with tempfile.TemporaryDirectory() as name:
        postfix = Postfix(Path(name), *reserve_ports(1))
        _configure(postfix, settings)
        _certify(postfix)
        _add_user(postfix.directory)
        command = ["postfix", "-c", postfix.directory / "config"]
        try:
            subprocess.run([*command, "start"], check=True)
            yield postfix
        finally:
            subprocess.run([*command, "stop"], check=False)
            print((postfix.directory / "log").read_text())


def _configure(postfix: Postfix, settings: tuple[str, ...]) -> None:
    directory = postfix.directory
    directory.chmod(0o755)
    for folder in ("config", "config/sasl", "queue", "mail"):
        (directory / folder).mkdir()
    shutil.chown(directory / "mail", "nobody")
    (directory / "log").touch()
    main = _MAIN_CF.format(directory=directory, host=HOST, recipient=RECIPIENT)
    (directory / "config/main.cf").write_text(main + "\n".join(settings))
    (directory / "config/master.cf").write_text(_MASTER_CF.format(host=HOST, port=postfix.port))


def _certify(postfix: Postfix) -> None:
    names = ["-subj", "/CN=mail.example", "-addext", f"subjectAltName=IP:{HOST}"]
    files = ["-keyout", postfix.directory / "key.pem", "-out", postfix.certificate]
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", *names, *files], check=True)


def _add_user(directory: Path) -> None:
    users = directory / "users"
    (directory / "config/sasl/smtpd.conf").write_text(f"pwcheck_method: auxprop\nsasldb_path: {users}\n")
    subprocess.run(["saslpasswd2", "-cp", "-f", users, "-u", "mail.example", USER], input=PASSWORD.encode(), check=True)
    shutil.chown(users, "postfix")
