"""Reads SMTP_URL. Error messages quote no part of it, because a misplaced character can move the password anywhere."""

import enum
import re
from dataclasses import dataclass, field
from urllib.parse import unquote, urlsplit

from utils.config import ConfigError
from utils.domain.mailbox import mailbox
from utils.loopback import is_loopback


class Security(enum.Enum):
    TLS = enum.auto()
    STARTTLS = enum.auto()
    STARTTLS_IF_OFFERED = enum.auto()
    NONE = enum.auto()


@dataclass(frozen=True)
class SmtpServer:
    host: str
    port: int
    security: Security
    username: str = field(default="", repr=False)
    password: str = field(default="", repr=False)
    # The option `from`, or empty.
    sender: str = ""


def is_off(text: str) -> bool:
    """Whether the owner has chosen to send no email, as opposed to forgetting SMTP_URL."""
    return text.strip().lower() == "off"


def parse_smtp_url(text: str) -> SmtpServer:
    """Raises ConfigError."""
    try:
        url = urlsplit(text.strip())
        port = url.port
        host = url.hostname or ""
        username = unquote(url.username or "", errors="strict")
        password = unquote(url.password or "", errors="strict")
        is_valid = url.scheme in ("smtp", "smtps") and port != 0 and url.path in ("", "/") and "#" not in text
    except ValueError:
        is_valid = False
    if not is_valid or not re.fullmatch(r"[\w:-]+(\.[\w:-]+)*\.?", host):
        raise ConfigError(
            "SMTP_URL must look like smtp://user:password@host:587 or smtps://user:password@host:465. "
            "In the user name and the password, write / as %2F, ? as %3F, # as %23, % as %25, [ as %5B and ] as %5D"
        )
    if bool(username) != bool(password):
        raise ConfigError("SMTP_URL must have both a user name and a password, or neither")
    options = _options(url.query)
    sender = _sender(options)
    security = _security(url.scheme, host, port, is_tls_off="tls" in options)
    default_port = 465 if security is Security.TLS else 587
    return SmtpServer(
        host=host,
        port=port or default_port,
        security=security,
        username=username,
        password=password,
        sender=sender,
    )


def _options(query: str) -> dict[str, str]:
    # `parse_qs` would turn the plus sign of an email address into a space.
    options = {}
    for option in filter(None, query.split("&")):
        name, _, value = option.partition("=")
        options[name] = unquote(value)
    unknown = options.keys() - {"from", "tls"}
    if unknown or options.get("tls") not in (None, "off"):
        raise ConfigError("SMTP_URL takes only the options from=ADDRESS and tls=off")
    return options


def _sender(options: dict[str, str]) -> str:
    if "from" not in options:
        return ""
    sender = mailbox(options["from"])
    if not sender:
        raise ConfigError("SMTP_URL: the option from must be one email address")
    return sender


def _security(scheme: str, host: str, port: int | None, *, is_tls_off: bool) -> Security:
    if scheme == "smtps":
        if is_tls_off:
            raise ConfigError("SMTP_URL: tls=off needs smtp://, not smtps://")
        return Security.TLS
    if port == 465:
        raise ConfigError("SMTP_URL: port 465 expects TLS from the first byte, so write smtps://")
    if is_tls_off:
        return Security.NONE
    return Security.STARTTLS_IF_OFFERED if is_loopback(host) else Security.STARTTLS
