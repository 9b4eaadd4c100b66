"""The back office's own state, in SQLite: the login, the activity log and the forms that were already sent.

It is not in the clusters, so the owner can log in and see what is wrong while they are down. The server and
`bookstore back-office link` use the file concurrently. Links and sessions are stored only as hashes.
`database_store` has the same methods, for a back office without a durable disk.
"""

import contextlib
import hashlib
import secrets
import sqlite3
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Final, NamedTuple

from utils.storage.formats import FormatTooNewError

FORMAT_VERSION: Final = 1
FILE_NAME: Final = "back_office.sqlite"
LINK_LIFETIME_S: Final = 3600
SESSION_LIFETIME_S: Final = 14 * 86_400
_LOCK_TIMEOUT_S: Final = 10.0
_SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS secrets (name TEXT PRIMARY KEY, value TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS tokens (
    kind TEXT, hash TEXT, value TEXT NOT NULL, expires_at_s REAL NOT NULL, PRIMARY KEY (kind, hash)
);
CREATE INDEX IF NOT EXISTS tokens_by_expiry ON tokens (expires_at_s);
CREATE TABLE IF NOT EXISTS activity (
    id INTEGER PRIMARY KEY, at_ms INTEGER NOT NULL, who TEXT NOT NULL, what TEXT NOT NULL, link TEXT NOT NULL
);
CREATE INDEX IF NOT EXISTS activity_by_link ON activity (link);
"""


class Activity(NamedTuple):
    id: int
    at_ms: int
    who: str
    what: str
    link: str


class Store:
    """Thread-safe. Every method can raise sqlite3.Error, for example if the disk is full."""

    def __init__(self, directory: Path, clock: Callable[[], float] = time.time) -> None:
        """Creates the file if it is missing. Raises FormatTooNewError."""
        self._path, self._clock = directory / FILE_NAME, clock
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        if not self._path.exists():
            self._path.touch(mode=0o600)
        with self._transaction() as database:
            (version,) = database.execute("PRAGMA user_version").fetchone()
            if version > FORMAT_VERSION:
                raise FormatTooNewError("the back office's data", version, FORMAT_VERSION, str(self._path))
            if version < FORMAT_VERSION:
                database.executescript(f"BEGIN IMMEDIATE; {_SCHEMA} PRAGMA user_version = {FORMAT_VERSION}; COMMIT;")
            database.execute("INSERT OR IGNORE INTO secrets VALUES ('cookie key', ?)", (secrets.token_hex(32),))

    def cookie_key(self) -> str:
        return self._value("SELECT value FROM secrets WHERE name = 'cookie key'")

    def password_hash(self) -> str:
        """Returns "" until a password is set."""
        return self._value("SELECT value FROM secrets WHERE name = 'password'")

    def new_link(self) -> str:
        """Returns a token that sets the password once. It replaces any earlier link."""
        token = secrets.token_urlsafe(32)
        with self._transaction() as database:
            database.execute("DELETE FROM tokens WHERE kind = 'link'")
            self._add(database, "link", token, LINK_LIFETIME_S)
        return token

    def is_link(self, token: str) -> bool:
        return bool(self._find("link", token))

    def set_password(self, link: str, password_hash: str) -> bool:
        """Uses up the link and ends all sessions. Returns False, and changes nothing, if the link is not valid."""
        with self._transaction() as database:
            use = "DELETE FROM tokens WHERE kind = 'link' AND hash = ? AND expires_at_s > ?"
            if not database.execute(use, (token_hash(link), self._clock())).rowcount:
                return False
            database.execute("REPLACE INTO secrets VALUES ('password', ?)", (password_hash,))
            database.execute("DELETE FROM tokens WHERE kind = 'session'")
        return True

    def start_session(self, name: str, password_hash: str | None = None) -> str:
        """`password_hash` is the one that was checked. If it has been replaced since, the session is not valid."""
        token = secrets.token_urlsafe(32)
        if password_hash in (None, self.password_hash()):
            with self._transaction() as database:
                self._add(database, "session", token, SESSION_LIFETIME_S, name)
        return token

    def session_name(self, token: str) -> str:
        """Returns the name of the person who logged in, or "" if the session has ended."""
        return self._find("session", token)

    def end_session(self, token: str) -> None:
        with self._transaction() as database:
            database.execute("DELETE FROM tokens WHERE kind = 'session' AND hash = ?", (token_hash(token),))

    def remember_form(self, token: str, location: str) -> None:
        """A form is valid only in the session that showed it, so it need not be remembered for longer."""
        with self._transaction() as database:
            self._add(database, "form", token, SESSION_LIFETIME_S, location)

    def form_location(self, token: str) -> str:
        """Returns the page that a form led to, or "" if the form has not been sent successfully."""
        return self._find("form", token)

    def record(self, who: str, what: str, link: str = "") -> None:
        with self._transaction() as database:
            row = (int(self._clock() * 1000), who, what, link)
            database.execute("INSERT INTO activity (at_ms, who, what, link) VALUES (?, ?, ?, ?)", row)

    def activity(self, count: int, before: int | None = None, *, link: str = "") -> list[Activity]:
        """Returns the newest entries whose id is below `before`, newest first. A `link` selects only its own."""
        of_link = "AND link = :link" if link else ""
        query = f"SELECT * FROM activity WHERE id < :before {of_link} ORDER BY id DESC LIMIT :count"  # noqa: S608
        with self._transaction() as database:
            rows = database.execute(query, {"link": link, "before": before or 2**62, "count": count})
            return [Activity(*row) for row in rows]

    def _add(self, database: sqlite3.Connection, kind: str, token: str, lifetime_s: float, value: str = "-") -> None:
        now_s = self._clock()
        database.execute("DELETE FROM tokens WHERE expires_at_s <= ?", (now_s,))
        row = (kind, token_hash(token), value, now_s + lifetime_s)
        database.execute("REPLACE INTO tokens VALUES (?, ?, ?, ?)", row)

    def _find(self, kind: str, token: str) -> str:
        query = "SELECT value FROM tokens WHERE kind = ? AND hash = ? AND expires_at_s > ?"
        return self._value(query, kind, token_hash(token), self._clock())

    def _value(self, query: str, *parameters: Any) -> str:
        with self._transaction() as database:
            row = database.execute(query, parameters).fetchone()
        return str(row[0]) if row else ""

    @contextlib.contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        with contextlib.closing(sqlite3.connect(self._path, timeout=_LOCK_TIMEOUT_S)) as database, database:
            yield database


def token_hash(token: str) -> str:
    return hashlib.sha256(token.encode(errors="replace")).hexdigest()
