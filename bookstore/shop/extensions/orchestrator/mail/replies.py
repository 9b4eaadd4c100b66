"""Decides whom a mail server's refusal blames.

The codes alone do not tell. Many servers report a suspended account, a rate limit or a refused sender only in their
reply to the recipient, and with the same 550 as an unknown user.
"""

import enum
import re
from typing import Final

# An enhanced status code (RFC 3463).
STATUS: Final = re.compile(r"[245]\.\d{1,3}\.\d{1,3}(?!\S)")


class Blame(enum.Enum):
    # The address is wrong, or its mailbox is closed.
    RECIPIENT = enum.auto()
    # The recipient may accept the message later: the mailbox is full, or the server uses greylisting.
    RECIPIENT_FOR_NOW = enum.auto()
    SHOP = enum.auto()
    UNKNOWN = enum.auto()


def _any_of(*patterns: str) -> re.Pattern[str]:
    return re.compile("|".join(patterns), re.IGNORECASE)


# An address, host name or link can contain any word.
_NAMES: Final = re.compile(r"\S*(@|://|[a-z]\.[a-z])\S*", re.IGNORECASE)
_SHOP: Final = _any_of(
    r"^[45]\.(1\.[78]|4\.5) ",
    r"\brelay(ing)?\b(?! recipient table)",
    r"\b(sender|outgoing|outbound|authenticat\w+|log ?[io]n|not verified|your (account|domain|ip))\b",
    r"\b(sending|daily|hourly|message) (\w+ )?(limit|quota|rate|paused|suspended)|per (hour|day)|not allowed to send",
)
_NO_PASSWORDS: Final = _any_of(
    r"^5\.7\.30 ", r"(basic authentication|SmtpClientAuthentication) is (not supported|disabled)"
)
# Postfix's limits for each client.
_RATE_LIMIT: Final = _any_of(r"too (much mail|many (connections|recipients|AUTH commands|new TLS sessions)) from")
_BUSY_RECIPIENT: Final = _any_of(r"^[45]\.2\.2 ", r"gr[ae]y-?list|mailbox (is )?full|over quota|receiving mail")
# The class 5.7 is about security and policy, so a "mailbox" or "user" in such a reply may be the shop's.
_DOUBT: Final = _any_of(
    r"^[45]\.7\.",
    r"\b(helo|password)\b|for sending",
    r"\blater\b|temporar|suspend|spam|block|blacklist|limit|quota|policy",
)
# 5.1.0 can mean either address.
_RECIPIENT_STATUS: Final = _any_of(r"^[45]\.(1\.([1-6]|10)|6\.7) ")
_RECIPIENT: Final = _any_of(
    r"(no such|unknown|invalid|bad|illegal|malformed|unroute?able) (local )?(user|recipient|mailbox|address)",
    r"(user|recipient|mailbox|domain) (is |was )?(unknown|not found|does not exist)",
    r"\bno mailbox|account that you tried to reach|mailbox (is |has been )?disabled|invalid DNS MX",
)


def refuses_passwords(text: str) -> bool:
    """Whether the server has switched off logins with a password, so that no password would work."""
    return bool(_NO_PASSWORDS.search(text))


def is_rate_limit(text: str) -> bool:
    return bool(_RATE_LIMIT.search(text))


def blame(code: int, text: str) -> Blame:
    """`text` is the reply without its three-digit code."""
    text = " ".join(_NAMES.sub("", text).split()) + " "
    if _SHOP.search(text):
        return Blame.SHOP
    if _BUSY_RECIPIENT.search(text):
        return Blame.RECIPIENT_FOR_NOW
    if _DOUBT.search(text) or not (_RECIPIENT_STATUS.search(text) or _RECIPIENT.search(text)):
        return Blame.UNKNOWN
    return Blame.RECIPIENT if code >= 500 else Blame.RECIPIENT_FOR_NOW
