"""`python -m bookstore secrets`: stores the Stripe key, the mail server's login and Google's API key with the shop.

    python -m bookstore secrets set STRIPE_SECRET_KEY
    python -m bookstore secrets set SMTP_URL < file
    python -m bookstore secrets list
    python -m bookstore secrets remove GOOGLE_API_KEY

`set` reads the value from a hidden prompt or from standard input. A running shop uses the new value within seconds.
The variables NAME and NAME_FILE override a stored value, unless they are empty. For no email, set SMTP_URL to `off`.
"""

import argparse
import codecs
import contextlib
import getpass
import os
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import psutil

from bookstore.cli import hints
from bookstore.cli.nodes import Commands, add_described, is_remote
from bookstore.launcher.owner_secrets import OWNER_SECRETS, OwnerSecret
from bookstore.launcher.state import SystemState, read_state
from utils.config import ConfigError

RESTART_TIMEOUT_S = 60.0
_POLL_S: Final = 0.1
_VALUE_BYTES_MAX: Final = 4096
_ACTIONS: Final = ("set", "list", "remove")
_USAGE: Final = (
    f"use `secrets list`, `secrets set NAME` or `secrets remove NAME`. The names are {', '.join(OWNER_SECRETS)}. "
    "`set` prompts for the value: as an argument, it would stay in the shell's history"
)


def add_parser(commands: Commands) -> None:
    parser = add_described(commands, "secrets", __doc__)
    # argparse would repeat an invalid choice or a surplus argument, which may be the secret itself.
    parser.add_argument("action", metavar="|".join(_ACTIONS))
    parser.add_argument("name", nargs="?", metavar="NAME", help=", ".join(OWNER_SECRETS))
    parser.set_defaults(run=run, surplus_message=_USAGE, uses_shop=not _is_in_image())


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    secret = OWNER_SECRETS.get((arguments.name or "").upper())
    if arguments.action not in _ACTIONS or (arguments.name if arguments.action == "list" else secret is None):
        sys.exit(f"Nothing was changed: {_USAGE}.")
    if is_remote() or (_is_in_image() and not _is_for_containers(data_directory)):
        words = f"{arguments.action} {secret.name}" if secret else arguments.action
        sys.exit(
            "The secrets of a shop in containers cannot be reached from here.\n"
            f"With Compose, run this on the host: docker compose run --rm secrets {words}\n"
            "With Kubernetes or Swarm, run this where the secrets directory is, and deploy again: "
            f"python -m bookstore --data-dir DIRECTORY secrets {words}"
        )
    if secret is None:
        _list(data_directory)
        return
    folder = secret.path(data_directory).parent
    # The services could not read a file that root has written, and would not start.
    if (existing := folder if folder.exists() else data_directory).exists() and existing.stat().st_uid != os.geteuid():
        sys.exit(f"Nothing was changed: {existing} belongs to another user. Use the account that runs the shop.")
    if arguments.action == "set":
        try:
            print(f"Stored {secret.name}: {secret.store(data_directory, _read_value(secret))}.", flush=True)
        except ConfigError as error:
            sys.exit(f"Nothing was changed: {error}.")
    elif secret.is_stored(data_directory):
        secret.remove(data_directory)
        print(f"Removed {secret.name}.", flush=True)
    else:
        print(f"{secret.name} is not stored.")
        return
    _apply(secret, data_directory)


def _is_in_image() -> bool:
    return os.environ.get("BOOKSTORE_IMAGE") == "on"


def _is_for_containers(data_directory: Path) -> bool:
    """Returns whether docker/make-secrets.sh copies the directory's secrets to containers."""
    return (data_directory / "granted").is_dir()


def _read_value(secret: OwnerSecret) -> str:
    """Raises ConfigError."""
    try:
        if sys.stdin.isatty():
            return getpass.getpass(f"Paste {secret.name} and press Enter (it stays hidden): ")
        data = sys.stdin.buffer.read(_VALUE_BYTES_MAX + 1)
        if len(data) > _VALUE_BYTES_MAX:
            raise ConfigError(f"{secret.name} is longer than {_VALUE_BYTES_MAX} bytes")
        # Windows PowerShell writes files in UTF-16.
        return data.decode("utf-16" if data.startswith(codecs.BOM_UTF16_LE) else "utf-8-sig")
    except EOFError:
        return ""
    except UnicodeError:
        raise ConfigError(f"{secret.name} is not UTF-8 text") from None


def _list(data_directory: Path) -> None:
    system = read_state(data_directory)
    for secret in OWNER_SECRETS.values():
        environment = _environment_of(secret.users[0], system) if system else os.environ
        is_stored = secret.is_stored(data_directory)
        if variable := secret.overriding_variable(data_directory, environment):
            value = environment[variable]
            described = _described(secret, value if variable == secret.name else Path(value))
            stored = "it overrides the stored value" if is_stored else "not stored"
            status = f"{described} (from the variable {variable} of {_holder(system)}; {stored})"
        else:
            status = f"{_described(secret, secret.path(data_directory))} (stored)" if is_stored else "not set"
        print(f"{secret.name:<17}  {status}")


def _described(secret: OwnerSecret, source: str | Path) -> str:
    try:
        value = (source.read_text(errors="replace") if isinstance(source, Path) else source).strip()
        return secret.describe(value) if value else "empty"
    except ConfigError as error:
        return f"invalid: {error}"
    except OSError as error:
        return f"its file cannot be read: {error.strerror}"


def _holder(system: SystemState | None) -> str:
    return "the running shop" if system else "this terminal"


def _apply(secret: OwnerSecret, data_directory: Path) -> None:
    """Restarts the processes that use the secret if the shop is running, and says when the change takes effect."""
    if _is_for_containers(data_directory):
        restart = f"`docker compose restart {' '.join(secret.users)}`"
        print(f"To apply this to a running shop, {f'run {restart}' if _is_in_image() else 'deploy it again'}.")
        return
    system = read_state(data_directory)
    for user in secret.users:
        environment = _environment_of(user, system) if system else os.environ
        if variable := secret.overriding_variable(data_directory, environment):
            print(
                f"This has no effect yet, because the variable {variable} of {_holder(system)} overrides it. "
                f"{'Stop the shop, and start it' if system else 'Start the shop'} after `unset {variable}`."
            )
            return
        if not (system and system.processes):
            print("This takes effect when the shop starts.")
            return
        if not _restart(user, system, data_directory):
            status = hints.command(data_directory, "status")
            sys.exit(f"{user} was told to restart, but is not healthy yet: `{status}` shows its state.")
        print(f"Restarted {user}, so the change is in effect.", flush=True)


def _pid_of(name: str, system: SystemState) -> int | None:
    return system.process(name).pid if system.processes else None


def _environment_of(name: str, system: SystemState) -> Mapping[str, str]:
    """Returns the variables of a process. While it is down, returns the supervisor's, which it will inherit."""
    for pid in filter(None, (_pid_of(name, system), system.pid)):
        with contextlib.suppress(psutil.Error):
            return psutil.Process(pid).environ()
    return {}


def _restart(name: str, system: SystemState, data_directory: Path) -> bool:
    """Stops a process gracefully, and returns whether the supervisor has replaced it with a healthy one in time."""
    if old_pid := _pid_of(name, system):
        with contextlib.suppress(psutil.NoSuchProcess):
            psutil.Process(old_pid).terminate()
    deadline = time.monotonic() + RESTART_TIMEOUT_S
    while time.monotonic() < deadline and (now := read_state(data_directory)):
        if _pid_of(name, now) not in (None, old_pid) and now.process(name).healthy:
            return True
        time.sleep(_POLL_S)
    return False
