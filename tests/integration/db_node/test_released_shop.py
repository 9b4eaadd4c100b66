"""After an upgrade from release 0.2, a shop still has all its books and the current commands work on it."""

import asyncio
import json
import os
import sys
from functools import partial
from pathlib import Path

from tests.integration.db_node.database_cluster import NODE_IDS, DatabaseProcesses, database_processes
from tests.support.command import bookstore
from tests.support.released import NEW_CODE, released_code
from tests.support.waiting import eventually_async
from utils.catalogue.details import own_book_id
from utils.cluster.node_status import ask_each, is_serving

BOOKS = """Title,Author,ISBN,Price,Copies,Year,Subjects,Description
The Slat Ledger,Mara Quill,9781999900113,12.50,3,2019,harbours; debt,A harbour story.
Poems,W. B. Yeats,,9.00,2,,,
Poems,W. H. Auden,,8.00,1,,,
Kelp,Tom Fenwick,,4.00,6,,,
"""


async def books(code: Path, processes: DatabaseProcesses, *arguments: object) -> str:
    """Runs `bookstore books` from the source tree in `code`, and returns its output."""
    command = (sys.executable, "-m", "bookstore", "books", "--nodes", ",".join(processes.addresses))
    process = await asyncio.create_subprocess_exec(
        *command, *map(str, arguments), cwd=code, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT
    )
    return (await process.communicate())[0].decode()


def new_books(processes: DatabaseProcesses, *arguments: object) -> str:
    done = bookstore(Path(os.devnull), "books", "--nodes", ",".join(processes.addresses), *arguments)
    return done.stdout + done.stderr


async def are_serving(processes: DatabaseProcesses) -> bool:
    """That release has no GetStatus, but it has the health check."""
    return await ask_each(processes.addresses, partial(is_serving, timeout_s=2)) == [True] * len(NODE_IDS)


async def test_a_released_shop_opens_whole_and_a_title_in_it_can_be_corrected(tmp_path: Path) -> None:
    (tmp_path / "old").mkdir()
    old = released_code(tmp_path / "old", ".", ":!tests", ":!docs")
    file, old_export, new_export = (tmp_path / name for name in ("books.csv", "old.json", "new.json"))
    file.write_text(BOOKS)
    async with database_processes(tmp_path, settings={"SAMPLE_BOOKS": "off"}, code=old) as processes:
        await eventually_async(partial(are_serving, processes), "the old nodes have a primary", 30)
        assert "4 new" in await books(old, processes, "import", file, "--yes")
        await books(old, processes, "remove", "Kelp")
        await books(old, processes, "export", old_export)

        await processes.close()
        for node_id in NODE_IDS:
            await processes.start(node_id, NEW_CODE)
        await processes.primary()
        correction = ("edit", "The Slat Ledger", "--title", "The Salt Ledger")
        assert "title The Slat Ledger → The Salt Ledger" in new_books(processes, *correction)
        assert "0 new, 0 changed, 4 unchanged" in new_books(processes, "import", file, "--yes")
        new_books(processes, "export", new_export)

    before, after = (json.loads(export.read_text()) for export in (old_export, new_export))
    assert [book["Title"] for book in before] == ["Poems", "Poems (W. H. Auden)", "The Slat Ledger"]
    assert [book["Book id"] for book in after] == [own_book_id(book["Title"]) for book in before]
    before[-1]["Title"] = "The Salt Ledger"
    assert [{column: book[column] for column in before[0]} for book in after] == before
