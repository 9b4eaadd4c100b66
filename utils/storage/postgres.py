"""How every part of the bookstore connects to PostgreSQL (docs/operate/postgresql.md).

| what happens | the result |
|---|---|
| The URL names several hosts. | They are tried in overlapping attempts, and the first writable one wins. |
| A host is silent. | It delays the attempt on the next host by HEAD_START_S. |
| The server's machine dies silently. | TCP closes the connection after `silence_s`. |
| The server hangs. | The caller's timeout cancels the query, which closes the connection within _CANCEL_TIMEOUT_S. |
| The server comes back at another address. | Each attempt resolves the host name again. |
| The server becomes read-only. | `Connection.require_writable` raises, and the caller connects again. |
| The client's machine dies silently. | The server ends the session after `silence_s`, which releases its locks. |
| A pooler refuses the session's options. | The error says to connect directly. |
| A pooler drops them. | The log says the same. No statement is prepared, because clients may share a session. |
| pgvector is in a schema of its own. | That schema is added to the session's search_path. |
| The server, the role or the URL has unusual defaults. | The session overrides those that change a result. |
| A reload weakens synchronous_commit. | The session has its own value, which is at least `on`. |
| The database's encoding lacks characters. | A new shop refuses it. An older one logs a warning, and can back up. |
"""

import asyncio
import contextlib
import functools
import json
import math
import os
import socket
import time
from typing import Any, Final

import psycopg
from psycopg.conninfo import conninfo_to_dict
from psycopg.types.json import set_json_dumps

from utils.observe.logging import get_logger

log = get_logger()

# The timeout for one address. It applies unless the URL has a connect_timeout.
CONNECT_TIMEOUT_S: Final = 4
# The "connection attempt delay" of Happy Eyeballs (RFC 8305).
HEAD_START_S: Final = 0.25
SILENCE_S: Final = 5
_CANCEL_TIMEOUT_S: Final = 0.5
_REMINDER_INTERVAL_S: Final = 300.0
_PER_HOST: Final = ("host", "hostaddr", "port")
_INVALID_URL: Final = (
    "DATABASE_URL is not valid: write postgresql://user:password@host:port,host:port/database?parameter=value "
    "with libpq's parameters, and percent-encode any @ / ? % or space in the password"
)
_POOLER: Final = (
    "a connection pooler such as PgBouncer does not pass on the shop's session options: "
    "put the host and port of PostgreSQL itself into DATABASE_URL"
)
# libpq gives a failed connection no SQLSTATE, so only these parts of its message say that the server is not up.
_SIGNS_OF_OUTAGE: Final = (
    "Is the server running",
    "Connection refused",
    "failed to resolve host",
    "timeout expired",
    "does not respond",
    "server closed the connection",
    "the database system is",
    "read-only",
)
# SQL_ASCII stores the bytes that it is given.
_COMPLETE_ENCODINGS: Final = ("UTF8", "SQL_ASCII")
# The queue evicts orders that PostgreSQL has confirmed, so a commit must be on the disks of the server and of its
# synchronous standbys. Only remote_apply is stronger than `on`. reset_val is the default, which follows a reload.
_SET_SYNCHRONOUS_COMMIT: Final = """
SELECT set_config(name, CASE reset_val WHEN 'remote_apply' THEN reset_val ELSE 'on' END, {is_local})
FROM pg_settings WHERE name = 'synchronous_commit'
"""
# This is one statement, so that it takes one round trip. pgvector's schema comes last, so no table is created in it.
# The settings are not among the `options`, because PGDATESTYLE and PGTZ override those, and a pooler drops them.
# A cancel request stops only one statement of a pipeline, so the server must notice by itself that its client has gone.
# Some other systems than Linux refuse that setting.
_BEGIN_SESSION: Final = f"""
SELECT
    extract(epoch FROM pg_postmaster_start_time())::text,
    (SELECT source = 'client' FROM pg_settings WHERE name = 'tcp_keepalives_count'),
    to_regclass('schema_versions') IS NOT NULL OR to_regclass('order_records') IS NOT NULL,
    set_config('DateStyle', 'ISO, MDY', false),
    set_config('IntervalStyle', 'postgres', false),
    set_config('TimeZone', 'UTC', false),
    set_config('array_nulls', 'on', false),
    set_config('bytea_output', 'hex', false),
    set_config('default_transaction_isolation', 'read committed', false),
    set_config('extra_float_digits', '1', false),
    set_config('gin_fuzzy_search_limit', '0', false),
    set_config('standard_conforming_strings', 'on', false),
    ({_SET_SYNCHRONOUS_COMMIT.format(is_local="false")}),
    (SELECT set_config(name, '1s', false) FROM pg_settings
        WHERE name = 'client_connection_check_interval' AND version() LIKE '%linux%'),
    (
        SELECT set_config('search_path', current_setting('search_path') || ', ' || quote_ident(nspname), false)
        FROM pg_extension JOIN pg_namespace ON pg_namespace.oid = extnamespace
        WHERE extname = 'vector' AND nspname <> ALL (current_schemas(true))
    )
"""  # noqa: S608 - both parts are constants


class ServerDownError(psycopg.OperationalError):
    """Every host is unreachable, starting or a standby. None has refused the login."""

    is_outage = True


class Connection(psycopg.AsyncConnection[Any]):
    """Unusable after one of its queries has been cancelled."""

    # Identifies the running server. It differs after a restart, and between a primary and its standby.
    server = ""
    is_behind_pooler = False

    @functools.cached_property
    def prepared_reads(self) -> dict[tuple[bytes, tuple[int, ...]], bytes]:
        """The names of the statements that postgres_pipeline.py has prepared, by query and parameter types."""
        return {}

    def require_writable(self) -> None:
        """Raises psycopg.OperationalError if the server was read-only at the last query. Its data may be stale."""
        if self.info.parameter_status("default_transaction_read_only") == "on":
            raise psycopg.OperationalError("the server has become read-only")

    async def make_transaction_durable(self) -> None:
        """Sets synchronous_commit for the open transaction, from the server's current default.

        A pooler may run the transaction in another session than ours, and a reload may have strengthened the default.
        """
        await self.execute(_SET_SYNCHRONOUS_COMMIT.format(is_local="true"))

    async def cancel_safe(self, *, timeout: float = _CANCEL_TIMEOUT_S) -> None:
        """psycopg calls this when a task is cancelled, and would then wait 10 s for a silent server."""
        try:
            with contextlib.suppress(psycopg.Error):
                await super().cancel_safe(timeout=min(timeout, _CANCEL_TIMEOUT_S))
        finally:
            # psycopg goes on to read from the socket, so it is shut down rather than closed.
            with contextlib.suppress(psycopg.Error, OSError), socket.socket(fileno=os.dup(self.fileno())) as duplicate:
                duplicate.shutdown(socket.SHUT_RDWR)


class Outage:
    """Keeps a retry loop from logging every failure of a long outage."""

    def __init__(self) -> None:
        self._logged_at = -math.inf

    def should_log(self) -> bool:
        """Call this after each failure. Returns True for the first one, and then every five minutes."""
        if time.monotonic() < self._logged_at + _REMINDER_INTERVAL_S:
            return False
        self._logged_at = time.monotonic()
        return True

    def end(self) -> None:
        self._logged_at = -math.inf


async def connect(database_url: str, application: str, *, options: str = "", silence_s: int = SILENCE_S) -> Connection:
    """Returns a connection to the writable server, in autocommit mode. `options` are added to those of the URL.

    Raises psycopg.OperationalError, whose message is one line with each host's failure and never has the password.
    """
    hosts = _parameters_by_host(database_url, application, options, silence_s)
    untried = list(range(len(hosts)))
    opened: list[Connection] = []
    causes = [""] * len(hosts)

    async def attempt(index: int) -> None:
        try:
            opened.append(await _connect_to(hosts[index]))
        except Exception as error:  # noqa: BLE001 the next host may work, whatever is wrong with this one
            cause = _POOLER if "unsupported startup parameter" in str(error) else error
            causes[index] = f"{_name(hosts[index])}: {cause}"

    try:
        async with asyncio.TaskGroup() as group:
            running: set[asyncio.Task[None]] = set()
            while not opened and (untried or running):
                if untried:
                    running.add(group.create_task(attempt(untried.pop(0))))
                head_start_s = HEAD_START_S if untried else None
                _, running = await asyncio.wait(running, timeout=head_start_s, return_when=asyncio.FIRST_COMPLETED)
            for loser in running:
                loser.cancel()
        if opened:
            return opened.pop(0)
    finally:
        for unused in opened:
            unused.pgconn.finish()
    message = f"no writable server: {'; '.join(causes)}"
    on_one_line = " ".join(message.split())
    if all(map(_is_outage, causes)):
        raise ServerDownError(on_one_line)
    raise psycopg.OperationalError(on_one_line)


def _is_outage(cause: str) -> bool:
    # psycopg lists a failure for each address of a name. One may be closed while another refuses the login.
    failures = cause.split("\n- ")
    return all(any(sign in failure for sign in _SIGNS_OF_OUTAGE) for failure in failures)


async def _connect_to(parameters: dict[str, Any]) -> Connection:
    connection = await Connection.connect(autocommit=True, **parameters)
    try:
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            cursor = await connection.execute(_BEGIN_SESSION)
            ((connection.server, has_options, has_shop, *_),) = await cursor.fetchall()
        _check_encoding(connection, has_shop=has_shop)
    except BaseException as error:
        await connection.close()
        if isinstance(error, TimeoutError):
            raise psycopg.OperationalError("the server does not respond") from None
        raise
    if not has_options:
        log.warning(_POOLER, host=_name(parameters))
        connection.is_behind_pooler = True
        connection.prepare_threshold = None
    # With SQL_ASCII, the server rejects JSON that escapes a character outside ASCII.
    set_json_dumps(_dump_json, connection)
    return connection


def _check_encoding(connection: Connection, *, has_shop: bool) -> None:
    """Raises psycopg.OperationalError. A shop that is already in the database needs it for the backup that moves it."""
    encoding = connection.info.parameter_status("server_encoding")
    if encoding in _COMPLETE_ENCODINGS:
        return
    problem = (
        f"the database's encoding is {encoding}, which cannot store every order and book: "
        "use a database with ENCODING 'UTF8' (docs/operate/postgresql.md)"
    )
    if not has_shop:
        raise psycopg.OperationalError(problem)
    log.warning(problem)


def _dump_json(value: object) -> str:
    return json.dumps(value, ensure_ascii=False)


def _name(parameters: dict[str, Any]) -> str:
    return str(parameters.get("host") or parameters.get("hostaddr") or "the default host")


def _parameters_by_host(database_url: str, application: str, options: str, silence_s: int) -> list[dict[str, Any]]:
    """Returns libpq's connection parameters for each host. Raises psycopg.OperationalError."""
    try:
        given = conninfo_to_dict(database_url)
    except (psycopg.Error, UnicodeError):
        # libpq's message quotes the URL.
        raise psycopg.OperationalError(_INVALID_URL) from None
    lists: dict[str, list[str]] = {name: str(given[name]).split(",") for name in _PER_HOST if name in given}
    count = max(map(len, lists.values()), default=1)
    if len(lists.get("port", ())) == 1:
        lists["port"] *= count
    has_uneven_lists = any(len(values) != count for values in lists.values())
    if has_uneven_lists or _has_misplaced_password(database_url, lists, str(given.get("dbname", ""))):
        raise psycopg.OperationalError(_INVALID_URL)
    idle_s = max(1, silence_s - 3)
    timeout_ms = silence_s * 1_000
    defaults = {
        "application_name": application,
        "connect_timeout": CONNECT_TIMEOUT_S,
        "keepalives_idle": idle_s,
        "keepalives_interval": 1,
        "keepalives_count": 3,
        "tcp_user_timeout": timeout_ms,
    }
    server_side = (
        f"-c tcp_keepalives_idle={idle_s} -c tcp_keepalives_interval=1 -c tcp_keepalives_count=3"
        f" -c tcp_user_timeout={timeout_ms}"
    )
    # A standby may lack what the queue has already evicted, so even readers need the primary.
    fixed = {
        "target_session_attrs": "read-write",
        "client_encoding": "UTF8",
        "options": f"{server_side} {given.get('options', '')} {options}",
    }
    hosts = []
    for index in range(count):
        own = {name: values[index] for name, values in lists.items()}
        hosts.append(defaults | given | fixed | own)
    return hosts


def _has_misplaced_password(database_url: str, lists: dict[str, list[str]], database: str) -> bool:
    """An @ or a / in the password moves a part of it into a host, a port or the database name, which errors quote."""
    is_in_host = any("@" in host[1:] and not host.startswith("/") for host in lists.get("host", ()))
    is_in_port = any(port and not port.isdecimal() for port in lists.get("port", ()))
    is_in_database = "@" in database and "%40" not in database_url.rpartition("/")[2]
    return is_in_host or is_in_port or is_in_database
