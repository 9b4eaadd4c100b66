"""The commands of the certificate authority. utils/identity/config.py lists their environment variables.

python -m utils.identity issue      issues each certificate that is missing or due for renewal
python -m utils.identity keep       repeats `issue` until SIGTERM or SIGINT
python -m utils.identity replace    creates a new authority, which starts signing after the overlap period
python -m utils.identity show DIR   shows the owner of the certificate in DIR and how long it is valid
"""

import argparse
import errno
import signal
import sys
import threading
from datetime import UTC, datetime, timedelta
from pathlib import Path

from utils.config import ConfigError, from_environment
from utils.identity.authority import CHECK_INTERVAL, Authorities
from utils.identity.config import AuthorityConfig
from utils.identity.distribution import WallClockTimer, distribute
from utils.identity.files import TlsFiles


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m utils.identity", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    commands = parser.add_subparsers(dest="command", required=True, metavar="command")
    for name in ("issue", "keep", "replace"):
        commands.add_parser(name)
    commands.add_parser("show").add_argument("directory", type=Path)
    arguments = parser.parse_args()
    try:
        if arguments.command == "show":
            _show(arguments.directory)
            return
        config = from_environment(AuthorityConfig)
        authorities = Authorities(
            Path(config.authority_dir),
            lifetime=timedelta(hours=config.certificate_hours),
            overlap=timedelta(hours=config.authority_overlap_hours),
        )
        if arguments.command == "replace":
            with authorities.held():
                authorities.replace()
        _issue(authorities, config)
        if arguments.command == "keep":
            _keep(authorities, config)
    except ConfigError as error:
        sys.exit(str(error))
    except OSError as error:
        if error.errno != errno.EROFS:
            raise
        sys.exit(f"{error.filename} cannot be written: mount a volume there")


def _issue(authorities: Authorities, config: AuthorityConfig) -> None:
    for identity in distribute(authorities, config.owners, Path(config.granted_dir)):
        print(f"a new certificate for {identity.uri}", flush=True)


def _keep(authorities: Authorities, config: AuthorityConfig) -> None:
    """Renews certificates until SIGTERM or SIGINT arrives.

    The interval is short enough that each certificate is checked several times in the second half of its lifetime.
    """
    stopping = threading.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stopping.set())
    shortest = min(authorities.lifetime / 8, authorities.overlap / 2 or authorities.lifetime, CHECK_INTERVAL)
    timer = WallClockTimer(shortest, authorities.now)
    while not stopping.wait(timer.poll_s):
        if timer.poll():
            _issue(authorities, config)


def _show(directory: Path) -> None:
    certificate = TlsFiles(directory).current().certificate
    left = certificate.not_after - datetime.now(UTC)
    print(f"{certificate.identity.uri}, at {', '.join(sorted(certificate.hosts))}, valid for {left}")
    if certificate.is_overdue(datetime.now(UTC)):
        sys.exit("the certificate's renewal is overdue: is `python -m utils.identity keep` running?")


if __name__ == "__main__":
    main()
