"""The back office's own state in the replicated database, so that an instance can start on any machine.

A link or a session names the password under which it was made, and is valid only while that password is current.
Setting a password is therefore one write, which also uses up the link and ends every session. `rings` lists what
happens while the database is unavailable.
"""

import hmac
import secrets
import time
from collections.abc import Callable
from itertools import islice
from typing import Final

import msgspec

from bookstore.back_office.rings import Ring, RingRecord, Rings
from bookstore.back_office.store import LINK_LIFETIME_S, SESSION_LIFETIME_S, Activity, token_hash
from bookstore.shop.connection import Shop
from bookstore.shop.errors import UnavailableError
from utils.db_client.keys import OFFICE_PREFIX, OFFICE_TOKENS_PREFIX
from utils.observe.logging import get_logger

log = get_logger()

# The comments list the texts of a record. The keys and the sizes are part of the stored format.
_PASSWORD: Final = Ring(f"{OFFICE_PREFIX}1:password:", 1)  # hash
_LINK: Final = Ring(f"{OFFICE_TOKENS_PREFIX}link:", 1)  # password id
# A logout is a later record of the same ring, so it outlives the record of its login.
_SESSIONS: Final = Ring(f"{OFFICE_TOKENS_PREFIX}session:", 1_000)  # password id, name; none for a logout
_FORMS: Final = Ring(f"{OFFICE_PREFIX}1:form:", 2_000)  # location
_ACTIVITY: Final = Ring(f"{OFFICE_PREFIX}1:activity:", 10_000)  # who, what, link
_ALERTS: Final = Ring(f"{OFFICE_PREFIX}1:alerts:", 1)  # the state of `alerts.memory`
# A longer text would not fit into a value of the database once it is encrypted, and would block every later record.
_ALERTS_BYTES_MAX: Final = 11_000
# Three texts of this length fit into a value of the database, even if JSON escapes every character.
_TEXT_LENGTH_MAX: Final = 600
_OTHER_KEY: Final = (
    "the password was stored with another ORDER_ID_KEY. Put that key back, or set a new password with "
    "`bookstore back-office link`"
)


class DatabaseStore:
    """Has the methods of `Store`. Thread-safe. Reads raise UnavailableError until the database has responded once."""

    def __init__(self, shop: Shop, order_id_key: str, clock: Callable[[], float] = time.time) -> None:
        # DELIVERY_KEY is not used, because removing one of its keys would lock the owner out.
        self._key, self._clock = order_id_key, clock
        self.rings = Rings(shop, order_id_key, (_PASSWORD, _LINK, _SESSIONS, _FORMS, _ACTIVITY, _ALERTS))

    def cookie_key(self) -> str:
        """The key is derived, so every instance has it. A signed cookie is worthless without a session's token."""
        return hmac.new(b"back office cookies", self._key.encode(), "sha256").hexdigest()

    def password_hash(self) -> str:
        self.rings.refresh()
        if self.rings.is_unreadable(_PASSWORD):
            raise UnavailableError(_OTHER_KEY)
        return self._copied_hash()

    def new_link(self) -> str:
        """Raises ShopError while the database is unavailable."""
        token = secrets.token_urlsafe(32)
        self.rings.sync()
        self.rings.commit(_LINK, self._record(token_hash(token), token_hash(self._copied_hash())))
        return token

    def is_link(self, token: str) -> bool:
        self.rings.refresh()
        return self._valid(_LINK, token, LINK_LIFETIME_S) is not None

    def set_password(self, link: str, password_hash: str) -> bool:
        """Raises ShopError while the database is unavailable."""
        record = RingRecord(secrets.token_hex(16), self._now_ms(), (password_hash,))
        return self.rings.commit(_PASSWORD, record, lambda: self._valid(_LINK, link, LINK_LIFETIME_S) is not None)

    def start_session(self, name: str, password_hash: str | None = None) -> str:
        token = secrets.token_urlsafe(32)
        password_id = token_hash(self.password_hash() if password_hash is None else password_hash)
        self.rings.add(_SESSIONS, self._record(token_hash(token), password_id, name))
        return token

    def session_name(self, token: str) -> str:
        self.rings.refresh()
        login = self._valid(_SESSIONS, token, SESSION_LIFETIME_S)
        return login.texts[1] if login and not self.rings.find(_SESSIONS, _logout(token)) else ""

    def end_session(self, token: str) -> None:
        self.rings.add(_SESSIONS, self._record(_logout(token)))

    def remember_form(self, token: str, location: str) -> None:
        if len(location) > _TEXT_LENGTH_MAX:
            location = location.partition("?")[0]
        self.rings.add(_FORMS, self._record(token_hash(token), location))

    def form_location(self, token: str) -> str:
        self.rings.refresh()
        form = self.rings.find(_FORMS, token_hash(token))
        return form.texts[0] if form else ""

    def record(self, who: str, what: str, link: str = "") -> None:
        self.rings.add(_ACTIVITY, self._record(secrets.token_hex(8), who, what, link))

    def activity(self, count: int, before: int | None = None, *, link: str = "") -> list[Activity]:
        self.rings.refresh()
        entries = (Activity(each.id, each.at_ms, *each.texts) for each in reversed(self.rings.records(_ACTIVITY)))
        wanted = (entry for entry in entries if (not before or entry.id < before) and link in ("", entry.link))
        return list(islice(wanted, count))

    def alerts(self) -> str:
        """Returns the latest text of `set_alerts` on any instance, or ""."""
        self.rings.refresh()
        return next((record.texts[0] for record in self.rings.records(_ALERTS)), "")

    def set_alerts(self, text: str) -> None:
        if len(msgspec.json.encode(text)) > _ALERTS_BYTES_MAX:
            log.warning("there are too many faults to store in the database, so an email may be repeated")
            return
        self.rings.add(_ALERTS, RingRecord(secrets.token_hex(8), self._now_ms(), (text,)))

    def _copied_hash(self) -> str:
        return next((record.texts[0] for record in self.rings.records(_PASSWORD)), "")

    def _valid(self, ring: Ring, token: str, lifetime_s: int) -> RingRecord | None:
        record = self.rings.find(ring, token_hash(token))
        if record is None or record.at_ms + lifetime_s * 1000 <= self._now_ms():
            return None
        # Each hash has a random salt, so it identifies one setting of the password.
        return record if record.texts[0] == token_hash(self._copied_hash()) else None

    def _record(self, name: str, *texts: str) -> RingRecord:
        # A file's name can have lone surrogates, which JSON cannot encode.
        storable = tuple(text[:_TEXT_LENGTH_MAX].encode(errors="replace").decode() for text in texts)
        return RingRecord(name, self._now_ms(), storable)

    def _now_ms(self) -> int:
        return int(self._clock() * 1000)


def _logout(token: str) -> str:
    return f"logout {token_hash(token)}"
