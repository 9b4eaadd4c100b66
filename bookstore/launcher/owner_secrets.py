"""The secrets that the owner supplies: who uses each, how it is checked, and where it is stored.

A variable, NAME or NAME_FILE, overrides the stored value. An empty variable counts as unset, because Compose passes an
empty string for every variable that the shell lacks. No message in this module quotes a value.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from utils.cluster.topology import ORCHESTRATOR, PAYMENT
from utils.config import ConfigError
from utils.storage.durable_files import sync_directory, write_durably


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

    def store(self, data_directory: Path, pasted: str) -> str:
        """Returns the value's description. Raises ConfigError, and keeps the old value, if the new one is invalid."""
        value = _unquoted(re.sub(rf"^(export\s+)?{self.name}\s*=", "", _unquoted(pasted)))
        if not value:
            raise ConfigError(f"{self.name} is empty")
        if not value.isprintable():
            raise ConfigError(f"{self.name} must be one line, without invisible characters")
        description, path = self.describe(value), self.path(data_directory)
        data_directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        path.parent.mkdir(exist_ok=True, mode=0o700)
        write_durably(path, value)
        sync_directory(data_directory)
        return description

    def remove(self, data_directory: Path) -> None:
        path = self.path(data_directory)
        path.unlink()
        sync_directory(path.parent)

    def overriding_variable(self, data_directory: Path, environment: Mapping[str, str]) -> str | None:
        """Returns the name of the variable in `environment` that overrides the stored value, if there is one."""
        if environment.get(f"{self.name}_FILE", "") not in ("", str(self.path(data_directory))):
            return f"{self.name}_FILE"
        return self.name if environment.get(self.name, "").strip() else None

    def added_to(self, environment: Mapping[str, str], data_directory: Path) -> dict[str, str]:
        """Returns `environment` with NAME_FILE set to the stored secret, unless a variable overrides it."""
        others = {name: value for name, value in environment.items() if name.removesuffix("_FILE") != self.name}
        if variable := self.overriding_variable(data_directory, environment):
            return others | {variable: environment[variable]}
        if self.is_stored(data_directory):
            return others | {f"{self.name}_FILE": str(self.path(data_directory))}
        return others


def _unquoted(text: str) -> str:
    """Removes surrounding whitespace and one pair of quotes, which a word processor may have curled."""
    text = text.strip()
    return text[1:-1].strip() if text[:1] + text[-1:] in ('""', "''", "“”", "\u2018\u2019") else text


def _stripe_key(value: str) -> str:
    from payment.config import StripeConfig  # noqa: PLC0415 - the launcher's other users need no service's code

    return "a live key" if StripeConfig(secret_key=value).is_live else "a sandbox key"


def _smtp_url(value: str) -> str:
    from orchestrator.shop.mail.smtp_url import is_off, parse_smtp_url  # noqa: PLC0415 - as above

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
        OwnerSecret("SMTP_URL", (ORCHESTRATOR,), _smtp_url),
        OwnerSecret("GOOGLE_API_KEY", ("fraud_detection", "suggestions"), _google_key),
    )
}
