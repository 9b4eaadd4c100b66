"""No format changes without a format level, and no writer uses a version before its level is active.

| format | until its level is active |
|---|---|
| queue commands | order_queue/upgrade_gate.py refuses the new version. |
| settings | The writer calls `require_active`. |
| invoice edition | The queue gives a new order the active level's edition. |
| queue snapshot | It has the log's version. A new layout must test `active_level`. |
| payment | A single process delays its migration. In a cluster, `_adopt_level` must propose a command that migrates. |
| decision log, database | Only a watermark with exceptions needs level 18, and only then does the queue report one. |
| Raft snapshot | It ignores the level: only a newly bootstrapped cluster writes version 2. |

The other formats are the same at every level. With the first change to one, make its writer call `require_active`, and
allow its service `GetActiveLevel` in utils/identity/permissions.py.

After a release, record its log, and change PREVIOUS_RELEASE in tests/support/released.py and PREVIOUS in
tests/faults/system/world/releases.py.
"""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from bookstore.back_office import store
from bookstore.backup import archive
from bookstore.shop.rules import changes
from bookstore.shop.rules.billing.bill_terms import EDITION
from db_node import database_machine
from order_queue.log_format import _ORDER_FIELDS_SINCE
from payment import journal_format, payment_machine
from tests.support.formats.written import STEPS
from utils.catalogue import details
from utils.cluster.upgrades import require_active
from utils.etcd import layout
from utils.pb.upgrade_pb2 import GetActiveLevelResponse
from utils.raft.io import log_file, snapshot_file
from utils.rpc.errors import FailedPrecondition
from utils.settings.schema import SETTINGS_VERSION
from utils.storage.format_levels import LEVELS, NEWEST_LEVEL, Stored, version_at
from utils.two_phase_commit import decision_log


def test_the_newest_level_has_the_version_of_every_format() -> None:
    assert {stored: version_at(NEWEST_LEVEL, stored) for stored in Stored} == {
        Stored.RAFT_LOG: log_file.VERSION,
        Stored.RAFT_SNAPSHOT: snapshot_file.VERSION,
        Stored.ETCD_LAYOUT: layout.VERSION,
        Stored.DATABASE_COMMANDS: database_machine.COMMAND.version,
        Stored.DATABASE_SNAPSHOT: database_machine.SNAPSHOT.version,
        Stored.DECISION_LOG: max(decision_log.COMMANDS.version, decision_log.SNAPSHOT.version),
        Stored.PAYMENT_JOURNAL: len(journal_format.SCHEMA),
        Stored.PAYMENT_COMMANDS: payment_machine.COMMAND.version,
        Stored.PAYMENT_SNAPSHOT: payment_machine.SNAPSHOT.version,
        Stored.ORDER_RECORDS: len(STEPS["order_records"]),
        Stored.BOOKS: len(STEPS["books"]),
        Stored.COVERS: len(STEPS["covers"]),
        Stored.BOOK_DETAILS: details.VERSION,
        Stored.SETTINGS: SETTINGS_VERSION,
        Stored.BACKUP: archive.VERSION,
        Stored.BACK_OFFICE: store.FORMAT_VERSION,
        Stored.INVOICE_EDITION: EDITION,
    }
    assert max(*_ORDER_FIELDS_SINCE.values(), *(kind.since for kind in changes.KINDS)) <= NEWEST_LEVEL


def test_a_later_level_raises_only_formats_whose_writers_wait_for_it() -> None:
    waiting = {Stored.SETTINGS, Stored.INVOICE_EDITION}
    waiting |= {Stored.DECISION_LOG, Stored.DATABASE_COMMANDS, Stored.DATABASE_SNAPSHOT}
    waiting |= {Stored.PAYMENT_COMMANDS, Stored.PAYMENT_SNAPSHOT}
    raised = {stored for level, versions in LEVELS.items() if level > 16 for stored in versions}
    assert raised <= waiting, "make the writer wait for its level (docs/reference/formats.md), and then list it here"


async def test_a_version_of_a_new_level_is_refused_until_that_level_is_active(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(LEVELS, 99, {Stored.SETTINGS: 50})
    responses = [GetActiveLevelResponse(active_level=level) for level in (17, 99)]
    queue = SimpleNamespace(GetActiveLevel=AsyncMock(side_effect=responses))
    await require_active(queue, Stored.SETTINGS, 5)
    with pytest.raises(FailedPrecondition, match="bookstore upgrade finish"):
        await require_active(queue, Stored.SETTINGS, 50)
    await require_active(queue, Stored.SETTINGS, 50)
