"""A log of each release gives today's state machine exactly the state that the release's own code reached."""

import typing

import pytest

from bookstore.shop.extensions.order_queue import commands, log_format
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.rules import changes
from tests.support.formats.recorded_logs import RELEASES, log_of
from tests.support.formats.written import applied


@pytest.mark.parametrize("release", RELEASES)
def test_a_released_log_replays_to_the_same_orders(release: str) -> None:
    log = log_of(release)
    released = ShopMachine()
    released.restore(log.snapshot)
    replayed = applied("order_queue", log.entries)

    assert max(entry[0] for entry in log.entries) == log.version
    assert released.completed_ids()
    for order_id in released.completed_ids():
        assert replayed.record(order_id) == released.record(order_id)
    assert replayed.snapshot() == released.snapshot()


def test_the_latest_log_has_every_command_and_each_change_takes_effect() -> None:
    log = log_of(RELEASES[-1])
    machine = ShopMachine()
    logged, effective = set(), set()
    for index, entry in enumerate(log.entries, 1):
        command = log_format.COMMAND.decode(entry)
        logged.add(type(command))
        result = machine.apply(index, entry)
        if isinstance(command, commands.ChangeOrder) and isinstance(result, commands.Changed) and result.is_new:
            effective.add(type(command.change))

    assert effective == {kind for kind in changes.KINDS if kind.since <= log.version}
    if log.version == log_format.VERSION:
        assert logged == set(typing.get_args(log_format.LoggedCommand))
