"""Detects machine-generated names and email addresses by heuristics. This module does no I/O."""

import re
from typing import Final

from fraud_detection.domains import domain_of
from utils.domain.spelling import without_accents

# Users of these free mail providers pick their own address, so a random address suggests a bot. Other domains, such as
# universities and the relays of Apple and Firefox, assign random addresses to legitimate users.
_FREE_MAIL: Final = re.compile(
    r"(aol|gmail|gmx|googlemail|hotmail|live|mail|outlook|proton|protonmail|web|yahoo|yandex|zoho)\.[a-z]{2,3}(\.[a-z]{2})?"
)
# Gmail has two domains, and ignores the dots in an address.
_GMAIL: Final = frozenset({"gmail.com", "googlemail.com"})

_LETTERS: Final = re.compile(r"[a-z]+")
# The pattern _CONSONANTS counts y as a consonant, while _VOWELLESS counts y as a vowel, as is usual in names.
_CONSONANTS: Final = re.compile(r"[^aeiou]+")
_VOWELLESS: Final = re.compile(r"[b-df-hj-np-tv-xz]+")
# Matches digits followed by a letter. Trailing digits, such as a birth year, are common and do not match.
_DIGITS_INSIDE: Final = re.compile(r"[0-9]+(?=[a-z])")
# Matches 2 and 4 used as the words "to" and "for", as in "web4you" and "4kids".
_TO_AND_FOR: Final = re.compile(r"([a-z]{3}|\b)[24](?=[a-z]{3})")
# These letter pairs occur in no English word, and in no country's name in any of 20 Latin-script languages.
_NO_PAIR: Final = re.compile(
    "b[cdfgkpqxz]|c[fgmpqx]|d[fpqx]|f[bcdhjmnpqvwxz]|g[cjpqxz]|h[cgpqxz]|j[bfghjpqxy]|k[bfgjpqxz]|[lrs]x|lq|m[dgkqvwx]"
    "|n[wx]|oq|p[bcdfgknxz]|q[^aru.]|t[fgqx]|u[fq]|v[bcdfghkmpqtvwx]|w[bdfgjmpqtvwxz]|x[bdfghjkmnqrsvwxz]|y[fqwx]|z[fmqx]"
)
# Shorter addresses are treated as nicknames. Bots generate long addresses, because short addresses are taken.
_RANDOM_LENGTH_MIN: Final = 7


def local_part(contact: str) -> str:
    """Returns the lower-case part of an email address before the @ and any +tag, or "" for a phone number."""
    local, at, _ = contact.strip().lower().rpartition("@")
    return local.partition("+")[0] if at else ""


def mailbox(contact: str) -> str:
    """Returns one text for all spellings of an email address, such as with a +tag. A phone number is unchanged."""
    local, domain = local_part(contact), domain_of(contact)
    if domain in _GMAIL:
        return f"{local.replace('.', '')}@gmail.com"
    return f"{local}@{domain}" if domain else contact


def looks_random(contact: str, name: str) -> bool:
    """Returns whether the email address looks machine-generated, like "x7k2qp9d" or "fj2pwqzc".

    Only addresses at free mail providers are checked. Names, initials, words and abbreviations with at most one number,
    such as "kfz-werkstatt" and "hr2dept", do not count as random.
    """
    text = local_part(contact)
    if not _FREE_MAIL.fullmatch(domain_of(contact)) or not unlike_name(contact, name) or len(text) < _RANDOM_LENGTH_MIN:
        return False
    text = _TO_AND_FOR.sub(r"\1.", text)
    numbers = len(_DIGITS_INSIDE.findall(text))
    if numbers == 1:
        return _NO_PAIR.search(text) is not None or not _has_word(text)
    # Allow one unusual letter pair, which can occur where two words join, as in "postfach".
    return numbers >= 2 or any(len(_NO_PAIR.findall(letters)) >= 2 for letters in _LETTERS.findall(text))


def unlike_name(contact: str, name: str) -> bool:
    """Returns whether the email address is unrelated to the name.

    An unrelated address contains neither the initials nor the start of any word of the name.

    Always returns False for a name without Latin letters.
    """
    local = "".join(_LETTERS.findall(_plain(local_part(contact))))
    words = _LETTERS.findall(_plain(name))
    if not local_part(contact) or not words:
        return False
    initials = "".join(word[0] for word in words)
    if local in {initials, initials[::-1], initials[0] + initials[-1]}:
        return False
    # A word shorter than four letters counts only if it is at the start or end of the address.
    return not any(
        word[:4] in local if len(word) >= 4 else local.startswith(word) or local.endswith(word)
        for word in words
        if len(word) >= 2
    )


def odd_name(name: str) -> bool:
    """Returns whether the name contains digits, or six or more consecutive consonants."""
    return any(character.isdigit() for character in name) or _longest(_VOWELLESS, _plain(name)) >= 6


def random_name(name: str) -> bool:
    """Returns whether two or more runs of digits are followed by a letter.

    That is true of "7uicll 91vfmuv", but not of "John Smith 3rd".
    """
    return len(_DIGITS_INSIDE.findall(_plain(name))) >= 2


def _has_word(text: str) -> bool:
    """Returns whether `text` contains a pronounceable word.

    Such a word has at least four letters, and its longest run of consonants makes up at most half of them.
    """
    return any(
        len(letters) >= 4 and _longest(_CONSONANTS, letters) <= len(letters) // 2 for letters in _LETTERS.findall(text)
    )


def _longest(part: re.Pattern[str], text: str) -> int:
    return max(map(len, part.findall(text)), default=0)


def _plain(text: str) -> str:
    return without_accents(text).lower()
