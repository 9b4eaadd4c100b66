"""`python -m bookstore secrets`: stores the Stripe key, the mail server's login and Google's API key with the shop.

    python -m bookstore secrets set STRIPE_SECRET_KEY
    python -m bookstore secrets set SMTP_URL < file
    python -m bookstore secrets list
    python -m bookstore secrets remove GOOGLE_API_KEY

`set` reads the value from a hidden prompt or from standard input. A running shop uses the new value within seconds.
For no email, set SMTP_URL to `off`.
A shop does not start if the variable NAME or NAME_FILE differs from a stored value.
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
from bookstore.launcher import data_files
from bookstore.launcher.environment import with_own
from bookstore.launcher.owner_secrets import OWNER_SECRETS, OwnerSecret, Variable
from bookstore.launcher.state import SystemState, read_state
from bookstore.launcher.system import SettingsByProcess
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
        _set(secret, data_directory)
    elif secret.is_stored(data_directory):
        _remove(secret, data_directory)
    else:
        print(f"{secret.name} is not stored.")
        return
    _apply(secret, data_directory)


def refuse_conflicts(data_directory: Path, own_settings: SettingsByProcess) -> None:
    """Exits if a variable of this terminal or of one process differs from a stored secret, and names both ways out."""
    messages = dict.fromkeys(
        _conflict_message(secret, variable, data_directory)
        for secret in OWNER_SECRETS.values()
        for user in secret.users
        if (variable := secret.conflict_in(with_own(os.environ, own_settings.get(user, {})), data_directory))
    )
    if messages:
        sys.exit("\n".join([*messages, "No secret was changed, and nothing was started."]))


def _conflict_message(secret: OwnerSecret, variable: Variable, data_directory: Path) -> str:
    given, stored = secret.summary(variable.source), secret.summary(secret.path(data_directory))
    if _is_in_image():
        store = f"docker compose run --rm secrets set {secret.name}"
    else:
        store = hints.command(data_directory, "secrets", "set", secret.name)
    return (
        f"The variable {variable.name} ({given}) differs from the stored secret ({stored}).\n"
        f"  To keep the stored secret, {_how_to_unset(variable)}.\n"
        f"  To replace it, run `{store}`, and paste the new value."
    )


def _how_to_unset(variable: Variable) -> str:
    file = ".env" if _is_in_image() else "any file that sets it"
    return f"run `unset {variable.name}`, and remove the variable from {file}"


def _set(secret: OwnerSecret, data_directory: Path) -> None:
    try:
        value = secret.checked(_read_value(secret))
    except ConfigError as error:
        sys.exit(f"Nothing was changed: {error}.")

    def refuse_another_value(environment: Mapping[str, str], system: SystemState | None) -> None:
        variable = secret.variable_in(environment, data_directory)
        if variable and not secret.is_same(variable.source, value):
            sys.exit(
                f"Nothing was changed: the variable {variable.name} of {_holder(system)} has another value, which "
                f"would stop the next start. First {'stop the shop, ' if system else ''}{_how_to_unset(variable)}."
            )

    if running := read_state(data_directory):
        for user in secret.users:
            refuse_another_value(_environment_of(user, running), running)
    refuse_another_value(os.environ, None)
    # In a container, the directory is the read-only root.
    if not _is_in_image():
        data_directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        data_files.ignore_in_git(data_directory)
    description = secret.store(data_directory, value)
    print(f"Stored {secret.name}: {description}.", flush=True)


def _remove(secret: OwnerSecret, data_directory: Path) -> None:
    if _is_for_containers(data_directory) and (variable := secret.variable_in(os.environ, data_directory)):
        sys.exit(
            f"Nothing was changed: the variable {variable.name} would store it again at the next start. "
            f"First {_how_to_unset(variable)}."
        )
    secret.remove(data_directory)
    print(f"Removed {secret.name}.", flush=True)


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
        if variable := secret.variable_in(environment, data_directory):
            stored = "also stored" if is_stored else "not stored"
            if secret.conflict_in(environment, data_directory):
                stored = "it differs from the stored value, which stops a start"
            origin = f"from the variable {variable.name} of {_holder(system)}"
            status = f"{secret.summary(variable.source)} ({origin}; {stored})"
        else:
            status = f"{secret.summary(secret.path(data_directory))} (stored)" if is_stored else "not set"
        print(f"{secret.name:<17}  {status}")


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
        variable = secret.variable_in(environment, data_directory)
        if variable and not secret.is_stored(data_directory):
            print(
                f"The variable {variable.name} of {_holder(system)} still supplies a value. "
                f"{'Stop the shop, and start it' if system else 'Start the shop'} after `unset {variable.name}`."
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
