"""The secrets that the owner supplies: who uses each, how it is checked, and where it is stored.

A variable, NAME or NAME_FILE, supplies a secret too, but a shop does not start if it differs from the stored value. An
empty variable counts as unset, because Compose passes an empty string for every variable that the shell lacks. No
message in this module quotes a value.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, TypeAlias

from utils.api import stripe_key
from utils.cluster.topology import BACK_OFFICE, ORCHESTRATOR, PAYMENT
from utils.config import ConfigError
from utils.storage.durable_files import sync_directory, write_durably

# A value, or the file that holds it.
Source: TypeAlias = str | Path
# The back office reaches orders only through the services, which check its permissions.
_NOT_FOR_BACK_OFFICE: Final = ("DATABASE_URL", "FRAUD_KEY")


@dataclass(frozen=True)
class Variable:
    name: str
    source: Source = field(repr=False)


@dataclass(frozen=True)
class OwnerSecret:
    name: str
    # The only processes that receive the secret.
    users: tuple[str, ...]
    # Returns what may be shown about a value, such as "a sandbox key". Raises ConfigError if the value is invalid.
    describe: Callable[[str], str]

    def path(self, data_directory: Path) -> Path:
        """docker/make-secrets.sh uses the same file names."""
        return data_directory / "secrets" / self.name.lower()

    def is_stored(self, data_directory: Path) -> bool:
        path = self.path(data_directory)
        return path.exists() and path.stat().st_size > 0

    def checked(self, pasted: str) -> str:
        """Returns the value without whatever was pasted around it. Raises ConfigError if the value is invalid."""
        value = self._unwrapped(pasted)
        if not value:
            raise ConfigError(f"{self.name} is empty")
        if not value.isprintable():
            raise ConfigError(f"{self.name} must be one line, without invisible characters")
        self.describe(value)
        return value

    def store(self, data_directory: Path, pasted: str) -> str:
        """Returns the value's description. Raises ConfigError, and keeps the old value, if the new one is invalid."""
        value = self.checked(pasted)
        path = self.path(data_directory)
        data_directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        path.parent.mkdir(exist_ok=True, mode=0o700)
        write_durably(path, value)
        sync_directory(data_directory)
        return self.describe(value)

    def remove(self, data_directory: Path) -> None:
        path = self.path(data_directory)
        path.unlink()
        sync_directory(path.parent)

    def variable_in(self, environment: Mapping[str, str], data_directory: Path) -> Variable | None:
        """Returns the variable that supplies this secret. NAME_FILE precedes NAME, as it does in the services."""
        file = environment.get(f"{self.name}_FILE", "")
        if file not in ("", str(self.path(data_directory))):
            return Variable(f"{self.name}_FILE", Path(file))
        text = environment.get(self.name, "")
        return Variable(self.name, text) if text.strip() else None

    def conflict_in(self, environment: Mapping[str, str], data_directory: Path) -> Variable | None:
        """Returns the variable that supplies this secret, if it differs from a stored value."""
        variable = self.variable_in(environment, data_directory)
        if variable and self.is_stored(data_directory) and not self.is_same(variable.source, self.path(data_directory)):
            return variable
        return None

    def is_same(self, first: Source, second: Source) -> bool:
        """A file that cannot be read equals nothing."""
        try:
            return self._unwrapped(read(first)) == self._unwrapped(read(second))
        except OSError:
            return False

    def summary(self, source: Source) -> str:
        """Returns what may be shown about a value, even an invalid or unreadable one."""
        try:
            value = self._unwrapped(read(source))
            return self.describe(value) if value else "empty"
        except ConfigError as error:
            return f"invalid: {error}"
        except OSError as error:
            return f"its file cannot be read: {error.strerror}"

    def added_to(self, environment: Mapping[str, str], data_directory: Path) -> dict[str, str]:
        """Returns `environment` with NAME_FILE set to the stored secret, unless a variable supplies the secret."""
        others = {name: value for name, value in environment.items() if name.removesuffix("_FILE") != self.name}
        if variable := self.variable_in(environment, data_directory):
            return others | {variable.name: environment[variable.name]}
        if self.is_stored(data_directory):
            return others | {f"{self.name}_FILE": str(self.path(data_directory))}
        return others

    def _unwrapped(self, pasted: str) -> str:
        return _unquoted(re.sub(rf"^(export\s+)?{self.name}\s*=", "", _unquoted(pasted)))


def read(source: Source) -> str:
    """Raises OSError."""
    return source.read_text(encoding="utf-8-sig", errors="replace") if isinstance(source, Path) else source


def _unquoted(text: str) -> str:
    """Removes surrounding whitespace and one pair of quotes, which a word processor may have curled."""
    text = text.strip()
    return text[1:-1].strip() if text[:1] + text[-1:] in ('""', "''", "“”", "\u2018\u2019") else text


def _stripe_key(value: str) -> str:
    key = value.strip()
    stripe_key.check_key(key)
    return "a live key" if stripe_key.is_live_key(key) else "a sandbox key"


def _smtp_url(value: str) -> str:
    from utils.api.smtp_url import is_off, parse_smtp_url  # noqa: PLC0415 - the launcher's other users do not need it

    if is_off(value):
        return "email is turned off"
    parse_smtp_url(value)
    return "a mail server"


def _google_key(value: str) -> str:
    # Google documents no format. A Stripe key that was pasted by mistake must not be sent to Google.
    if not re.fullmatch(r"[\w.-]+", value, re.ASCII) or value.startswith(("sk_", "rk_")):
        raise ConfigError("GOOGLE_API_KEY is not a Google API key: copy the key from Google AI Studio")
    return "an API key"


STRIPE_SECRET_KEY: Final = OwnerSecret("STRIPE_SECRET_KEY", (PAYMENT,), _stripe_key)
OWNER_SECRETS: Final = {
    secret.name: secret
    for secret in (
        STRIPE_SECRET_KEY,
        OwnerSecret("SMTP_URL", (ORCHESTRATOR, BACK_OFFICE), _smtp_url),
        OwnerSecret("GOOGLE_API_KEY", ("fraud_detection", "suggestions"), _google_key),
    )
}


def inherited_by(process: str, environment: Mapping[str, str]) -> dict[str, str]:
    """Returns `environment` without the secrets of other processes."""
    withheld = {secret.name for secret in OWNER_SECRETS.values() if process not in secret.users}
    return {
        name: value
        for name, value in environment.items()
        if name.removesuffix("_FILE") not in withheld
        and not (process == BACK_OFFICE and name.startswith(_NOT_FOR_BACK_OFFICE))
    }
