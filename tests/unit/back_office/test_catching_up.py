"""A restored shop waits until its owner has confirmed its stock and orders."""

from pathlib import Path
from unittest import mock

import pytest

from bookstore.backup.restore import restored_database, restored_queue
from bookstore.backup.restored import Restored
from bookstore.shop.books import catalogue
from bookstore.shop.extensions.order_queue.commands import SetLive
from bookstore.shop.fulfilment import packing
from bookstore.shop.settings import reopen
from bookstore.shop.storage import read_settings
from tests.support.back_office.local_office import LocalOffice
from tests.support.back_office.selling import LIVE, copies, sell
from tests.support.back_office.stocking import HOBBIT
from tests.support.wording import Containing
from tests.unit.shop.example_settings import store
from utils.rpc.errors import Unavailable
from utils.settings.schema import ShopSettings


def restore(office: LocalOffice, settings: ShopSettings) -> None:
    store(office.shop, settings)
    queue, restored = office.queue.harness.machine, Restored(mock.Mock())
    snapshot, _ = restored_queue(queue.snapshot(), queue.last_command or 0, restored)
    queue.restore(snapshot)
    machine = office.database.machine
    machine.restore(restored_database(machine.snapshot(), is_live=restored.is_live))


def test_a_restored_demonstration_does_not_wait(office: LocalOffice) -> None:
    restore(office, ShopSettings(name="Moor Books"))
    assert read_settings(office.shop) == ShopSettings(name="Moor Books")


def test_a_backup_from_after_a_return_to_test_mode_is_live_and_waits(office: LocalOffice) -> None:
    office.queue.harness.commit(SetLive(live=True), SetLive(live=False))
    restore(office, ShopSettings(name="Moor Books"))
    today = office.get("/office/").text
    assert ("sells and packs nothing" in today, "is live, but has no payment method" in today) == (True, True)


@pytest.mark.usefixtures("executors")
def test_a_restored_shop_sells_only_after_its_owner_has_typed_its_name(office: LocalOffice) -> None:
    catalogue.add_book(office.shop, "Kelp", price="12.50", copies="1", isbn=HOBBIT)
    restore(office, LIVE)
    assert office.get("/office/orders/").text == Containing("Do not pack orders yet", "Catch up and reopen")
    assert ("sells and packs nothing" in sell(office).text, copies(office)) == (True, 1)

    steps = office.get("/office/settings/catch-up")
    assert steps.text == Containing("sells and packs nothing", "Record again the parcels")
    assert steps.text == Containing("password", "the old one is valid again")
    asked = office.submit(steps, "Reopen the shop", confirm="yes")
    assert ("“yes” is not “Bookstore”" in asked.text, read_settings(office.shop).is_paused) == (True, True)
    assert "Reopened the shop." in office.submit(asked, "Confirm", confirm="Bookstore").text
    assert read_settings(office.shop) == LIVE


def test_a_restored_shop_packs_nothing_but_records_what_has_left(office: LocalOffice, tmp_path: Path) -> None:
    left, waiting = office.queue.paid_order(), office.queue.paid_order()
    restore(office, LIVE)
    result = packing.pack(office.shop, tmp_path, operator="Mia")
    assert (result.page, result.notes[0]) == (None, Containing(f"Order {left} was not packed", "may have left already"))
    assert f"Your order {left}" not in office.get("/office/orders/slips").text

    asked = office.submit(office.get(f"/office/orders/{left}"), "Mark as shipped")
    assert ("only to record what you have done" in asked.text, office.queue.record(left).is_sent) == (True, False)
    office.submit(asked, "Confirm", confirm=left)
    reopen(office.shop, confirm=LIVE.name)
    slips = office.get("/office/orders/slips").text
    assert (f"Your order {left}" in slips, f"Your order {waiting}" in slips) == (False, True)


@pytest.mark.parametrize(
    ("is_live", "is_restored", "packs"), [(True, True, False), (True, False, True), (False, True, True)]
)
def test_without_the_database_only_a_restored_live_shop_stops_packing(
    office: LocalOffice, tmp_path: Path, is_live: bool, is_restored: bool, packs: bool
) -> None:
    office.queue.harness.commit(SetLive(live=is_live))
    first, second = office.queue.paid_order("prepayment"), office.queue.paid_order("prepayment")
    if is_restored:
        restore(office, LIVE if is_live else ShopSettings())

    down = mock.AsyncMock(side_effect=Unavailable("no node responds"))
    with mock.patch.multiple(office.shop.database, read=down, read_many=down):
        result = packing.pack(office.shop, tmp_path, operator="Mia", only=[office.queue.record(first).order_id])
    assert (office.queue.record(first).is_sent, "Try again" in result.notes[0]) == (packs, not packs)

    # This command has --nodes, but no --database-nodes.
    printed = office.queue.output("pack", second)
    assert (office.queue.record(second).is_sent, "--database-nodes" in printed) == (packs, not packs)
    assert "nothing to pack" not in printed
