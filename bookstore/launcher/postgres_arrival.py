"""Lets a new demonstration start without PostgreSQL's programs, and adds the server when they arrive.

| the shop | with programs | without |
|---|---|---|
| is new, or has never had PostgreSQL | creates its files, which the services fill | runs, and keeps looking for them |
| has PostgreSQL's files | uses only programs of their major version | does not start |
| has lost those files | creates them again, and the queue reports lost orders | does not start |
| has lost the stand-in's folder | the same | does not start |

A live or restored shop has always had PostgreSQL: the queue refuses to go live without it, and a restore writes to it.
If another store is lost meanwhile, the marks in the stand-in's folder show that
(order_queue/witnesses/stand_in_marks.py).
"""

import asyncio
import contextlib
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Final

from bookstore.launcher import postgres, postgres_programs
from bookstore.launcher.postgres_programs import NoProgramsError, PostgresError, programs
from bookstore.launcher.system import PORTS, POSTGRES, ProcessSpec
from utils.runtime.portability import die_with_parent
from utils.runtime.retries import Backoff, retry
from utils.storage.postgres_stand_in import StandIn

RETRY_S_FIRST: Final = 5.0
RETRY_S_MAX: Final = 60.0
_UNAVAILABLE: Final = (
    "This demonstration runs without PostgreSQL. It takes orders, but has no search by meaning, uploaded covers or "
    "backups, makes only simple suggestions, and cannot go live. It keeps looking for PostgreSQL, and then fills it."
)


def prepare_or_postpone(data_directory: Path, port: int) -> ProcessSpec:
    """Returns how to run the server. The command is empty if the shop starts without it. Raises PostgresError."""
    if _may_have_had_postgres(data_directory):
        try:
            return postgres.prepare(data_directory, port)
        except NoProgramsError as error:
            raise PostgresError(f"Only a new demonstration can start without PostgreSQL. {error}") from error
    try:
        return postgres.prepare(data_directory, port, programs(is_quick=True))
    except NoProgramsError as error:
        StandIn.of(data_directory).announce(f"{_UNAVAILABLE}\n{error}")
        return ProcessSpec(POSTGRES, command=(), environment={}, port=port, probe="postgres")


async def arrival(data_directory: Path, port: int, on_notice: Callable[[str], None]) -> ProcessSpec:
    """Returns how to run the server, once that is possible. Until then, `on_notice` is told why it is not."""

    async def prepare() -> ProcessSpec:
        folder = await _find_programs()
        return await asyncio.to_thread(postgres.prepare, data_directory, port, folder)

    on_notice(StandIn.of(data_directory).notice())
    await asyncio.sleep(RETRY_S_FIRST)
    return await retry(
        prepare,
        on=(PostgresError, OSError),
        backoff=Backoff(first_s=RETRY_S_FIRST, longest_s=RETRY_S_MAX, jitter=0),
        on_failure=lambda error, _: on_notice(f"{_UNAVAILABLE}\n{error}"),
    )


def _may_have_had_postgres(data_directory: Path) -> bool:
    if (data_directory / POSTGRES).exists():
        return True
    if StandIn.of(data_directory).is_active():
        return False
    # Every start leaves these behind. A process's folder has the name of the process.
    traces = ("secrets/order_id_key", f"logs/{POSTGRES}.log", *PORTS)
    return any((data_directory / trace).exists() for trace in traces)


async def _find_programs() -> Path:
    """Uses a child process, because a download in a thread could not be stopped. Raises NoProgramsError or OSError."""
    search = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", postgres_programs.__name__),
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        start_new_session=True,
        preexec_fn=die_with_parent,
    )
    try:
        folder, errors = await search.communicate()
    finally:
        with contextlib.suppress(ProcessLookupError):
            search.kill()
        await search.wait()
    if search.returncode:
        last_line = errors.decode(errors="replace").strip().rpartition("\n")[2]
        raise NoProgramsError(last_line)
    return Path(os.fsdecode(folder).removesuffix("\n"))
